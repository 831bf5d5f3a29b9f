# `make ci` runs the gate, and `make release` all other tests. `.ci/run --help` describes their stages.
stages = release lint quick mutants race rings models full damage repeat race-rest e2e tools packages platforms failover recovery overload turnover distance kubernetes
.PHONY: ci $(stages)
ci:
	.ci/run
$(stages):
	.ci/run $@

# Runs the papers' experiments at full size, into docs/data. It takes hours. After an interruption it resumes, and it
# repeats a finished experiment only if the code has changed.
.PHONY: experiments
experiments: bin/chordsim
	bin/chordsim experiment --all --out docs/data

# Rebuilt only when a source changes, because results are tied to the binary that produced them.
bin/chordsim: go.mod go.sum $(shell find cmd internal node proto ring rpc sim -name "*.go" -o -name "*.tmpl" -o -name "*.yaml")
	go build -o $@ ./cmd/chordsim
