// Package browser opens the dashboard of a real ring in Chromium. Its tests exercise the dashboard, and the screenshot
// command uses it to take the picture in the documentation. The tests are skipped if Chromium is not installed.
package browser
