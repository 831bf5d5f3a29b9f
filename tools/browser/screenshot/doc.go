// Command screenshot updates docs/dashboard.png, which shows a ring of five servers under load just after one of them
// was killed. The ring listens on the default ports, from 7400 up.
//
//	go -C tools run ./browser/screenshot
//
// With the argument "replay", it updates docs/replay.png instead, which shows the replay of a simulator run.
//
// The page is rendered with the machine's fonts and looks best with Inter (Debian package fonts-inter).
package main
