// Package deploy validates the files in the deploy directory against the API types of Kubernetes and Docker Compose. It
// is a separate module so that those libraries are not dependencies of Chord. The tests of the chart need helm. The
// tests in internal/e2e check that servers start with the arguments in those files, and package cluster runs the
// chart.
package deploy
