// Package kube contains what a server needs in order to run as a pod of a Kubernetes StatefulSet.
//
// api.go is a minimal client of the API server. prestop.go decides when a pod may stop, and whether its server leaves
// the ring first; safe.go judges the ring for that decision. removed.go lets a later pod reuse the volume of a server
// that has left. secret.go has the checks of the Job that creates the ring secret.
package kube
