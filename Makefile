# `make help` lists the targets, from the lines that begin with ## above them.

PYTHON ?= $(shell PATH="$$PATH:$(fetched_python)/bin" sh $(packaging)/needs.sh pythons | sed -n 1p)
DOCKER ?= docker
IMAGE ?= smegmesh
PREFIX ?= /opt/smegmesh
BUILD ?= build
# Tests of daemons wait for most of their time, so there are more workers than processors.
WORKERS ?= $(shell echo $$(($$(nproc) < 6 ? 2 * $$(nproc) + 1 : 12)))
PYTEST_FLAGS ?= -n $(WORKERS) --dist loadfile --no-loadscope-reorder
LIST ?= $(BUILD)/left-out

bin := .venv/bin
# The quick tests are the cheap ones outside the slow folders. The slow ones repeat the properties with more examples.
cheap = -m '(not slow or also_quick) and not long and not kernel'
quick = -m '(not (slow or slow_folder) or also_quick) and not long and not kernel' --ignore-slow-files \
  --hypothesis-profile=quick -p no:schemathesis
slow = -m '(slow or hypothesis or (slow_folder and not also_quick)) and not long and not kernel'
pytest = $(bin)/python -m pytest $(PYTEST_FLAGS) --ignore tests/machines
# Each worker imports all tests, and the quick ones seldom wait.
test: WORKERS = $(shell echo $$(($$(nproc) < 6 ? $$(nproc) : 6)))
check: WORKERS = $(shell echo $$(($$(nproc) < 6 ? $$(nproc) + 1 : 6)))
metadata := setup.cfg setup.py pyproject.toml

# The tests start the programs hundreds of times, so Python has to keep their compiled code.
unexport PYTHONDONTWRITEBYTECODE

# The PATH of ordinary users often lacks these folders.
export PATH := $(PATH):/usr/local/sbin:/usr/sbin:/sbin

packaging := smeg/edges/packaging
fetched_python := .cache/python
releasing = -m smeg.edges.packaging.release --cache '$(BUILD)/cache'
# $(call need,COMMAND:PACKAGE ...): install the packages of the commands that are missing, or say which they are.
need = sh $(packaging)/needs.sh programs $(1) || exit
need_go = command -v go >/dev/null || { echo 'Go 1.27 or later is missing: https://go.dev/dl' >&2; exit 1; }
go = sh smeg/edges/netstack/go/patched-go.sh
# Without Go, the tests of userspace networking are left out.
try_netstack = ! command -v go >/dev/null || make --silent netstack || echo 'Going on without smeg-netstack.'
need_python = sh $(packaging)/needs.sh python $(PYTHON)
kernel_wireguard = sh $(packaging)/needs.sh kernel-wireguard

.PHONY: help docs demo test test-left-out test-slow test-long test-hosts test-kernel kernel-packages test-machines machine-packages test-arm test-versions test-all soak soak-day week fuzz mutants check lint compiled-tests bench scenarios bench-names bench-pairs clean image manual install uninstall deb release renew-locks wireguard-go netstack test-netstack fuzz-netstack python python-packages demo-packages quick-packages test-packages

## Run four nodes on this machine, and cut the power of their relay. KEEP=1 ends in a shell on a node.
## Where tunnels are forbidden it uses userspace networking if Go is there, or fails with REAL=1.
demo: .venv/installed | demo-packages
	@KEEP='$(KEEP)' REAL='$(REAL)' NETSTACK='$(or $(NETSTACK),1)' $(bin)/python -m scenarios.demo

## Run the quick tests. The last lines say which this machine has left out.
test: .venv/installed-test | quick-packages
	$(pytest) $(quick) --list-left-out='$(LIST)'

## Run the tests that `make test` left out, for example as root. LIST=FILE names another clone's list.
test-left-out: .venv/installed-dev | test-packages
	$(if $(file <$(LIST)),$(pytest) $(cheap) '@$(LIST)',@echo 'No test was left out.' <'$(LIST)')

## Run the slower tests, which CI runs after `make test`.
test-slow: .venv/installed-dev | test-packages
	@$(try_netstack)
	$(pytest) $(slow)

# The time limit only ends tests that hang. Some of these tests compute for minutes, and share a processor with others.
## Run further variations, and the tests that take minutes.
test-long: .venv/installed-dev | test-packages
	@$(try_netstack)
	$(bin)/python -m pytest -m '(long or hypothesis) and not kernel' --hypothesis-profile=thorough --timeout=1800 \
	  $(PYTEST_FLAGS) --ignore tests/machines

# ONLY='...' runs the combinations that a failure names. Each failure waits a minute, so the run ends after five.
## Compare 200 random hosts with a model of who reaches what. SEED=2 draws others, COUNT=20 fewer.
test-hosts: .venv/installed-dev | test-packages
	SMEG_HOSTS_SEED='$(SEED)' SMEG_HOSTS_COUNT='$(or $(COUNT),200)' SMEG_HOSTS_ONLY='$(ONLY)' \
	  $(bin)/python -m pytest --maxfail=5 --tb=short tests/random_hosts

# ONLY=... names files or tests. KERNEL=host, user-mode or qemu chooses the kernel.
## Test with kernel WireGuard, on this machine or in a guest. SMOKE=1 runs the quickest tests.
test-kernel: .venv/installed-dev | test-packages kernel-packages
	@$(bin)/python -m compileall -q smeg actors scenarios
	$(bin)/python -m tests.kernel.suite $(if $(SMOKE),--smoke) $(addprefix --kernel=,$(KERNEL)) $(if $(ONLY),'$(ONLY)')

## Test in Debian containers with systemd. Needs root. SMOKE=1 runs the quickest tests.
test-machines: WORKERS = 3
test-machines: .venv/installed-dev | machine-packages
	@$(if $(SMOKE),,($(call need,mvn:maven java:default-jre-headless)) || true)
	$(bin)/python -m pytest $(if $(SMOKE),-m smoke) $(PYTEST_FLAGS) tests/machines

## Test on an emulated ARM machine. Needs root and micromamba. ONLY=arm64 or armhf chooses one system.
test-arm: .venv/installed-dev | machine-packages
	@[ "$$(id -u)" = 0 ] || { echo 'Only root can run these tests. Use `sudo make test-arm`.' >&2; exit 1; }
	@$(call need,qemu-system-aarch64:qemu-system-arm ssh:openssh-client mke2fs:e2fsprogs depmod:kmod xz:xz-utils)
	SMEG_ARM=yes SMEG_PATIENCE=$${SMEG_PATIENCE:-2} $(bin)/python -m pytest --verbose --tb=short $(addprefix -k ,$(ONLY)) tests/arm

# TESTS=... names other tests. uv can choose the lowest versions, and pip cannot.
versions := $(BUILD)/versions
TESTS ?= $(cheap) --ignore tests/daemons --ignore tests/machines --ignore tests/scenarios
## Run the cheap tests with another PYTHON=..., or with the oldest supported packages (LOWEST=1).
test-versions: | python test-packages
	@$(need_python)
	$(PYTHON) -m venv --clear $(versions)
	$(versions)/bin/pip install --quiet --disable-pip-version-check uv
	$(versions)/bin/uv pip install --quiet --python $(versions) $(if $(LOWEST),--resolution lowest-direct) --editable '.[dev]'
	$(versions)/bin/python -m pytest -m 'not kernel and not long and not machines' $(PYTEST_FLAGS) $(TESTS)

## Run all of the above, `lint`, `scenarios` and `soak`, except what has passed on the same code.
## Needs root, and takes hours. ONLY='hosts soak' chooses suites.
test-all: .venv/installed-dev
	@[ "$$(id -u)" = 0 ] || { echo 'Only root can run all tests. Use `sudo make test-all`.' >&2; exit 1; }
	@$(call need,git:git)
	@$(bin)/python -m tests.all_suites $(ONLY)

## Inject faults into a mesh with all features for MINUTES=30, PAUSE=SECONDS apart. SEED=2 draws others.
## CLOCK=quick runs it in a guest whose clock skips waits.
soak: .venv/installed-dev | test-packages $(if $(CLOCK),kernel-packages)
	$(if $(filter-out quick,$(CLOCK)),$(error CLOCK is either `quick` or not set))
	@$(bin)/python -m compileall -q smeg actors scenarios
	SMEG_SOAK_MINUTES='$(or $(MINUTES),30)' SMEG_SOAK_PAUSE='$(PAUSE)' SMEG_SEED='$(or $(SEED),1)' \
	  $(if $(CLOCK),$(bin)/python -m tests.kernel.run --quick-clock --) \
	  $(bin)/python -m pytest --capture=no --tb=short tests/soak/test_soak.py

## Check in such a guest that two daemons do not grow in HOURS=24.
soak-day: .venv/installed-dev | test-packages kernel-packages
	@$(bin)/python -m compileall -q smeg actors scenarios
	SMEG_SOAK_HOURS='$(or $(HOURS),24)' $(bin)/python -m tests.kernel.run --quick-clock -- \
	  $(bin)/python -m pytest --capture=no --tb=short tests/soak/test_day.py

## Check `status` and `doctor` through EVENTS=100 everyday events of a household. SERVER=home puts
## its server at home. CHECKOUT=FOLDER takes other daemons. SEED and CLOCK are as for `soak`.
week: .venv/installed-dev | test-packages $(if $(CLOCK),kernel-packages)
	$(if $(filter-out quick,$(CLOCK)),$(error CLOCK is either `quick` or not set))
	$(if $(filter-out cloud home,$(SERVER)),$(error SERVER is either `cloud` or `home`))
	@$(bin)/python -m compileall -q smeg actors scenarios
	SMEG_WEEK_EVENTS='$(or $(EVENTS),100)' SMEG_WEEK_CHECKOUT='$(CHECKOUT)' SMEG_SEED='$(or $(SEED),1)' \
	  $(if $(CLOCK),$(bin)/python -m tests.kernel.run --quick-clock --) \
	  $(bin)/python -m pytest --capture=no --show-capture=no --tb=short -m long -k $(or $(SERVER),cloud) tests/household

## Fuzz each network parser for MINUTES=5. ONLY='dns routers' chooses some.
fuzz: .venv/installed-fuzz
	$(bin)/python -m tests.fuzzing.suite $(addprefix --minutes=,$(MINUTES)) $(ONLY)

## Show which of COUNT=200 mutants the nearest quick tests miss. SEED=2 draws others.
mutants: .venv/installed-mutants
	$(bin)/python -m tests.helpers.mutation $(addprefix --count=,$(COUNT)) $(addprefix --seed=,$(SEED))

# Without uncommitted changes, it takes those of the last commit.
## Run `lint`, and the cheap tests that are nearest to the changed files.
check: lint
	@paths=$$($(bin)/python -m tests.nearest_tests) && echo "tests:" $$paths && $(pytest) $(cheap) $$paths

## Check style, types, the actors' mailboxes and the direction of imports.
lint: .venv/installed-dev
	$(bin)/ruff check
	$(bin)/ruff format --check --quiet
	$(bin)/mypy
	$(bin)/python -m tests.actors.mailboxes
	@$(bin)/python -m tests.released.examples
	$(bin)/mypy build/examples
	$(bin)/lint-imports

# Otherwise each worker would compile all tests and sources for itself. Errors are shown when the tests run.
compiled-tests: .venv/installed-dev
	@$(bin)/python -m pytest --collect-only -qq --ignore tests/machines >/dev/null || true

## Measure the figures of docs/reference/performance.md. QUICK=1 uses small meshes, and
## ARGS='--part failures' measures one part.
bench: .venv/installed-dev | demo-packages
	@($(call need,iperf3:iperf3 nft:nftables dnsperf:dnsperf serf:serf ethtool:ethtool)) || true
	@[ -x $(bin)/wireguard-go ] || $(MAKE) --no-print-directory wireguard-go || echo 'Measuring with the installed one.'
	@$(try_netstack)
	@$(bin)/python -m tests.measuring.bench $(if $(QUICK),--quick) $(ARGS)

## Measure only DNS queries per second.
bench-names: override ARGS += --part names
## Measure only the paths between different kinds of networks.
bench-pairs: override ARGS += --part pairs
bench-names bench-pairs: bench

# WORLD=real PATIENCE=3 takes an hour. Scenarios that this machine cannot play (status 3) are reported, and do not fail.
scenario_world = $(if $(filter real,$(WORLD)),--world real --patience $(or $(PATIENCE),1) $(addprefix --nodes ,$(NODES)),--nodes $(or $(NODES),50))
# These scripts fit only their own sizes. Among 50 hosts, a join or the calm itself needs more than the first two's
# shares of a core. The others count changes of relay, and with many peers a client also moves on to a nearer one.
own_size = $(patsubst %,scenarios/library/%.yaml,all-short-of-time late-leader lossy-relay slow-relay)
## Simulate every scenario of the library. NODES=1000 SEEDS=10 for more, WORLD=real for real daemons.
scenarios: .venv/installed $(if $(filter real,$(WORLD)),| test-packages)
	@$(bin)/smeg-scenario run --quiet --seeds $(or $(SEEDS),1) $(scenario_world) $(ARGS) \
	  $(filter-out $(own_size),$(sort $(wildcard scenarios/library/*.yaml))) $(if $(filter real,$(WORLD)),|| [ $$? = 3 ])
	@$(if $(filter real,$(WORLD)),,$(bin)/smeg-scenario run --quiet --seeds $(or $(SEEDS),1) $(ARGS) $(own_size))

# Unless PYTHON is given, these look for one that the service can see, and `install` prefers the folder of a release.
given_python = $(if $(filter file,$(origin PYTHON)),,'$(PYTHON)')
## Install smegmesh in /opt/smegmesh. Where Python 3.14 is missing, this fetches it.
install:
	@sh $(packaging)/from-source.sh install '$(BUILD)' '$(PREFIX)' $(given_python)

## Remove that installation.
uninstall:
	@sh $(packaging)/install.sh uninstall --prefix '$(PREFIX)'

## Build a .deb for machines with the same system and Python as this one, in build/.
deb:
	@sh $(packaging)/from-source.sh deb '$(BUILD)' $(given_python)

# The signing key is within reach of this program, so its environment has only locked wheels.
## Build tar files, .deb and .rpm with their own Python, in build/release. Needs micromamba.
## PROCESSOR=x86_64 or aarch64 builds for one architecture, and TAR=1 only the tar files.
## KEY=FILE signs them, and makes an apt repository.
release: | python
	@[ -d '$(BUILD)/cache' ] || printf '%s\n' \
	  'The first release fetches its tools. It takes up to 3 GB of space, and some minutes of CPU time.' \
	  'TAR=1 builds only the tar files, and PROCESSOR=x86_64 or aarch64 builds for one processor; both take less.' \
	  '`make install` needs no release, and `smeg-cli add` needs one only for a machine without internet access.'
	@$(need_python)
	@echo 'Making an environment for the build ...'
	@$(PYTHON) -m venv --clear '$(BUILD)/releasing'
	@'$(BUILD)/releasing/bin/python' -m pip install --quiet --disable-pip-version-check \
	  --require-hashes --only-binary=:all: -r $(packaging)/locks/requirements.txt
	@$(call need,$(if $(KEY),gpg:gpg gpg-agent:gpg-agent apt-ftparchive:apt-utils))
	@'$(BUILD)/releasing/bin/python' $(releasing) build '$(BUILD)' \
	  $(addprefix --processor=,$(PROCESSOR)) $(if $(TAR),--tar-only) $(if $(KEY),--key '$(KEY)')

## Lock the newest versions of everything that `install` and `release` include.
renew-locks: .venv/installed
	@$(bin)/python $(releasing) renew-locks

## Build the manual as a site with search, in build/site. A broken link fails.
docs: .venv/installed-docs
	$(bin)/zensical build --config-file .mkdocs.yml --clean --strict
	@echo 'To read it: $(bin)/python -m http.server --bind 127.0.0.1 --directory build/site'

## Build the man page, build/smeg-cli.1.
manual: build/smeg-cli.1

build/smeg-cli.1: $(wildcard smeg/cli/*.py smeg/cli/*/*.py) | .venv/installed
	@mkdir -p build
	$(bin)/smeg-cli manual > $@

## Build the locked wireguard-go, which a later `install` or `deb` includes. Needs Go 1.27.
wireguard-go: .venv/installed
	@$(need_go)
	$(go) build -o "$$PWD/$(bin)/wireguard-go" golang.zx2c4.com/wireguard
	@$(bin)/wireguard-go --version | head -n 1

## Build the helper for userspace networking, which a later `install` or `deb` includes. Needs Go 1.27.
netstack: $(bin)/smeg-netstack

$(bin)/smeg-netstack: $(wildcard smeg/edges/netstack/go/*) | .venv/installed
	@$(need_go)
	$(go) build -o "$$PWD/$@"

## Vet and test that helper.
test-netstack: netstack
	$(go) vet
	$(go) test -vet=off -timeout=2m

## Fuzz that helper's packet parser for MINUTES=5.
fuzz-netstack:
	@$(need_go)
	$(go) test -run='^$$' -fuzz=FuzzOffload -fuzztime=$(or $(MINUTES),5)m

## Build the container image.
image:
	$(DOCKER) build --tag $(IMAGE) .

## Remove everything that these targets have built.
clean:
	rm -rf .venv build dist smegmesh.egg-info .cache .hypothesis .import_linter_cache .mypy_cache .pytest_cache .ruff_cache
	find smeg actors scenarios tests -name __pycache__ -prune -exec rm -rf {} +

## List these targets.
help:
	@awk -F: '/^## / { text = text indent substr($$0, 4); indent = sprintf("\n%15s", ""); next } \
	  text { printf "%-14s %s\n", $$1, text; text = indent = "" }' Makefile
	@printf '\n%s\n' 'PYTHON=... chooses the interpreter; without Python 3.14, one is fetched. As root on Debian, missing packages are installed.'

# An editable install, so that the commands always run the code in this folder.
.venv/installed: $(metadata) | .venv/bin/pip
	$(bin)/pip install --quiet --disable-pip-version-check --editable .
	@touch $@

# Installing `.[test]` would build smegmesh again. Python compiles the modules that the tests import, which are few.
.venv/installed-test: .venv/installed
	@$(bin)/python -c 'import configparser; setup = configparser.ConfigParser(); setup.read("setup.cfg"); \
	  print(setup["options.extras_require"]["test"])' >.venv/test-requirements.txt
	$(bin)/pip install --quiet --disable-pip-version-check --no-compile --requirement .venv/test-requirements.txt
	@touch $@

# immutables has no wheel. g++ brings the C compiler and its headers.
.venv/installed-dev: $(metadata) | .venv/bin/pip
	@$(call need,c++:g++)
	$(bin)/pip install --quiet --disable-pip-version-check --editable '.[dev]'
	@touch .venv/installed .venv/installed-test $@

.venv/installed-docs: .venv/installed
	$(bin)/pip install --quiet --disable-pip-version-check --editable '.[docs]'
	@touch $@

.venv/installed-fuzz .venv/installed-mutants: .venv/installed-%: .venv/installed-dev
	$(bin)/pip install --quiet --disable-pip-version-check --editable '.[$*]'
	@touch $@

# An environment whose Python is too old is replaced.
old_venv := $(wildcard .venv/lib/python3.1[0-3])
.venv/bin/pip: $(if $(old_venv),python-packages) | python-packages
	$(PYTHON) -m venv --clear .venv

needs_venv := $(if $(wildcard .venv/bin/pip),$(old_venv),yes)
python-packages: | $(if $(needs_venv),python)
	@$(if $(needs_venv),$(need_python))

# make looks for PYTHON again in each later recipe.
python:
	@$(if $(PYTHON),,sh $(packaging)/from-source.sh python $(fetched_python))

# If one of these programs is missing, the demo runs without tunnels, and says so.
demo-packages: | python-packages
	@($(call need,ip:iproute2 ping:iputils-ping unshare:util-linux mount:mount hostname:hostname tar:tar)) || true
	@$(kernel_wireguard) || \
	($(call need,wireguard-go:wireguard-go $$([ "$$(id -u)" != 0 ] || echo wg:wireguard-tools))) || true

# Tests whose programs are missing are left out, and the run says so.
quick-packages: | python-packages
	@($(call need,ip:iproute2 ping:iputils-ping unshare:util-linux mount:mount hostname:hostname ps:procps \
	  wireguard-go:wireguard-go wg:wireguard-tools nft:nftables curl:curl)) || true

test-packages: | quick-packages
	@($(call need,ip6tables:iptables dbus-daemon:dbus-daemon \
	  traceroute:traceroute dig:bind9-dnsutils dnsmasq:dnsmasq-base dot:graphviz miniupnpd:miniupnpd \
	  tayga:tayga ethtool:ethtool zbarimg:zbar-tools tinyproxy:tinyproxy-bin)) || true
	@($(call need,chromium-headless-shell:chromium-headless-shell)) || ($(call need,chromium:chromium)) || true

machine-packages:
	@($(call need,mmdebstrap:mmdebstrap dnsmasq:dnsmasq-base nft:nftables ip:iproute2 git:git \
	  gpg:gpg gpg-agent:gpg-agent apt-ftparchive:apt-utils \
	  $$([ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || echo debian-archive-keyring))) || true

# A guest is needed unless root has a kernel with WireGuard. QEMU is needed only if User-Mode Linux cannot be built.
kernel-packages: .venv/installed-dev
	@[ -z '$(filter-out host,$(KERNEL))' ] && [ "$$(id -u)" = 0 ] && $(kernel_wireguard) || { \
	  $(call need,modprobe:kmod gcc:gcc flex:flex bison:bison bc:bc xz:xz-utils); \
	  [ '$(KERNEL)' != qemu ] && $(bin)/python -m tests.kernel.user_mode || { $(call need,qemu-system-x86_64:qemu-system-x86); }; }
