# What people do here, one target each. `make help` lists them.
# Everything runs with the Node of node_modules/ (the packages `node-bin-*`), whatever Node the shell has.
# Programs are called by their paths, because Apple's make does not search the PATH that a Makefile exports.

BIN := node_modules/.bin
NODE := $(BIN)/node
VITEST := $(NODE) node_modules/vitest/vitest.mjs run
RUN_PART := $(NODE) test/parts/run.ts
# One worker for each of CI's two cores: tests with real processes have leases and deadlines, which a starved process misses.
WORKERS := 2
# Many of the slow unit tests mostly wait.
SLOW_WORKERS := 3
# Tests of the operator wait for the API server most of the time.
WAITING_WORKERS := 5
# The Helm of the test tools, else the one on the PATH.
HELM ?= $(shell test -x $(NODE) && $(NODE) test/kube/print-helm.ts || echo helm)
export PATH := $(CURDIR)/$(BIN):$(PATH)

# The suites would starve each other.
.NOTPARALLEL:

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

node_modules/.installed: package.json package-lock.json
	npm ci --no-audit --no-fund --loglevel=error
	@# Some versions of npm remove this link when they skip the packages of other platforms, which name the same program.
	@cd $(BIN) && ln -sf ../node-bin-*/bin/node node
	@test -x $(NODE) || { echo "npm installed no Node binary. It has them for Linux and macOS, and must not omit optional packages." >&2; exit 1; }
	@touch $@

.PHONY: install
install: node_modules/.installed ## install the packages and Node 26

.PHONY: up
up: install ## run the quickstart cluster on this machine
	bin/pika up -f examples/quickstart.yaml

.PHONY: build
build: install ## bundle the program and the console's page into dist/
	npm run --silent build

.PHONY: docs
docs: install ## write docs/reference/ and the chart's CRDs, alerts and dashboard from the program
	$(NODE) test/support/reference/write-references.ts

.PHONY: check
check: install ## check types, format and lint
	$(BIN)/tsc -p . --incremental --tsBuildInfoFile node_modules/.cache/check.tsbuildinfo
	$(BIN)/tsc -p console/page --incremental --tsBuildInfoFile node_modules/.cache/check-page.tsbuildinfo
	$(BIN)/biome check .

.PHONY: test
test: check ## run the checks and the quick tests of every part; needs no root and no other programs
	$(VITEST) --project local --project quick --maxWorkers $(WORKERS)

# With CI=true, a tool that is missing is an error instead of a reason to leave tests out.
.PHONY: test-all
test-all: export CI := true
test-all: test-tools test build ## run those, and the tests with Redis, etcd, a browser and Kubernetes (Linux, root)
	@# These random tests try only a share of their cases here. The nightly part `properties` tries all of them.
	TEST_BUDGET=0.3 $(VITEST) --project slow --maxWorkers $(SLOW_WORKERS)
	$(VITEST) --project kube --maxWorkers $(WAITING_WORKERS)
	$(VITEST) --project e2e --maxWorkers $(WORKERS)
	@# Nothing may run beside this: even at the lowest priority, a busy core makes it twice as slow.
	$(VITEST) test/cluster/install.test.ts

.PHONY: test-tools
test-tools: install ## install, once a machine, the programs that the longer tests need
	@$(NODE) test/support/runner/check-machine.ts
	@test/support/install-tools.sh redis-server redis-cli:redis-tools redis-benchmark:redis-tools faketime \
	  chromium prometheus promtool:prometheus containerd runc /usr/lib/cni/bridge:containernetworking-plugins \
	  nft:nftables ip:iproute2 nsenter:util-linux setpriv:util-linux openssl \
	  /usr/include/stdio.h:libc6-dev /usr/include/fuse3:libfuse3-dev mkfs.ext4:e2fsprogs losetup:mount strace \
	  fish zsh
	@$(NODE) test/kube/build-tools.ts
	@$(NODE) test/releases/released-packages.ts

.PHONY: test-long
test-long: test-tools build ## run one of the long tests: PART=help lists them
	@$(RUN_PART) test-long "$(PART)" $(ARGS)

.PHONY: sim
sim: install ## simulate whole clusters under faults: SEEDS=1000 FIRST=1; PART=help lists other simulations
	@$(RUN_PART) sim "$(or $(PART),cluster)" $(ARGS)

.PHONY: sim-mutants
sim-mutants: install ## plant bugs in the product, each of which the simulation must find: MUTANT=name
	$(NODE) test/sim/cluster/run.ts mutants

.PHONY: swarm
swarm: test-tools ## run random combinations of features and faults on real processes: SEEDS=10 FIRST=1 WITH="kill watch"
	$(NODE) test/swarm/run.ts

.PHONY: soak
soak: test-tools ## check that nothing grows in a cluster under load and faults: MINUTES=30
	$(NODE) test/soak/run.ts

.PHONY: nightly
nightly: install ## run all that CI has no time for, with new seeds: PARTS="swarm sim" RESUME=1 LENGTH=3
	$(NODE) test/nightly/run.ts

.PHONY: bench
bench: test-tools ## measure, mostly beside redis-server and Kvrocks: PART=help lists the benchmarks
	@$(RUN_PART) bench "$(PART)" $(ARGS)

.PHONY: kube-up
kube-up: test-tools build ## start a Kubernetes of three nodes on this machine, and print how to reach it
	@$(NODE) test/kube/kube.ts up

.PHONY: kube-down
kube-down: install ## stop it, and remove what crashed test clusters left
	@$(NODE) test/kube/kube.ts down

.PHONY: demo-kube
demo-kube: test-tools build ## show what clients see of growth, updates and failures on a whole Kubernetes
	$(NODE) test/demo/run.ts

.PHONY: krew
krew: build ## pack the kubectl plugin into dist/krew: URL=where you will publish it PLATFORMS="linux/amd64 darwin/arm64"
	$(NODE) packaging/run.ts krew --url="$(URL)" $(PLATFORMS)

.PHONY: install-yaml
install-yaml: install ## render the chart to dist/install.yaml: IMAGE=another image (needs helm)
	$(NODE) packaging/run.ts install-yaml --helm="$(HELM)" --image="$(IMAGE)"

.PHONY: release
release: install ## build all that users install from a tag into out/: REPOSITORY=ghcr.io/owner/name (needs buildah and helm)
	$(NODE) packaging/run.ts release --helm="$(HELM)" --repository="$(REPOSITORY)" --url="$(URL)" \
	  --previous-index="$(PREVIOUS_INDEX)" --build-image="$(BUILD_IMAGE)" --base-image="$(BASE_IMAGE)"

.PHONY: release-publish
release-publish: ## push the image and the charts in out/ to their REPOSITORY (needs skopeo, helm and a login)
	@HELM="$(HELM)" packaging/publish.sh

.PHONY: release-notes
release-notes: ## print the newest section of the changelog
	@awk '/^## /{ sections++; next } sections == 1' CHANGELOG.md

.PHONY: release-check
release-check: install ## release HEAD in a temporary clone, publish it on loopback, and use the results (needs root)
	@$(RUN_PART) test-long release

.PHONY: clean
clean: ## remove what was built
	rm -rf dist out coverage
