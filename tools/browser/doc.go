// Package browser opens the dashboard of a real ring and the replay of a simulator run in Chromium. Its tests exercise
// both pages, and the screenshot command uses it to take the pictures in the documentation. The tests are skipped if
// Chromium is not installed.
package browser
