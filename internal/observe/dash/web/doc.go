// Package web contains the dashboard's page: plain JavaScript modules that browsers run without a build step.
//
// Each view is a URL fragment (#/key/...), and all URLs are relative, so the page works under any path of a proxy.
// Modules import each other by names that the import map in index.html resolves (chord/state.js). state.js and story.js
// are pure functions from a state and an event to a new state. The directory lib holds unmodified third-party
// libraries, and lib/list records their versions and hashes.
package web
