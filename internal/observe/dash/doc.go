// Package dash serves the dashboard on a server's admin port: the page, the JSON API behind it, and the Guard that
// protects the whole admin port from requests by other websites.
//
// Every server runs a Witness, which records its recent activity and answers Observe requests. While a browser is
// connected, the Dashboard polls the other servers and passes the result to package doctor. Collect polls them once,
// for "chord doctor".
package dash
