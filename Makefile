# The stages of CI. `make ci` runs all except slow, failover and kubernetes, and `.ci/run --help` describes each.
.PHONY: ci lint quick models full race packages slow failover kubernetes
ci:
	.ci/run
lint quick models full race packages slow failover kubernetes:
	.ci/run $@

# Runs the papers' experiments at full size, into docs/data. It takes hours. After an interruption it resumes, and it
# repeats a finished experiment only if the code has changed.
.PHONY: experiments
experiments: bin/chordsim
	bin/chordsim experiment --all --out docs/data

# Rebuilt only when a source changes, because results are tied to the binary that produced them.
bin/chordsim: $(wildcard $(shell git ls-files "*.go" "*.tmpl" "*.yaml" go.mod go.sum))
	go build -o $@ ./cmd/chordsim
