// Command screenshot updates docs/dashboard.png, which shows a healthy ring under load after a fifth server has joined.
// The ring listens on the default ports, from 7400 up. To use other ports, add flags for chordd, such as --listen.
//
//	go -C tools run ./browser/screenshot
//
// With the argument "replay", it updates docs/replay.png instead, which shows the replay of a simulator run.
//
// The page is rendered with the machine's fonts and looks best with Inter (Debian package fonts-inter).
package main
