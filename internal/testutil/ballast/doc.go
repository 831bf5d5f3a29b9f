// Package ballast reduces the time that tests spend on garbage collection. Most test rings have only a few megabytes of
// live data, so the runtime would otherwise collect many times per second.
package ballast
