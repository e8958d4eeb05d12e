# make demo [KEEP=1]   three nodes on this machine: they form a mesh, and recover from a failure. If the machine
#                      cannot have tunnels, the nodes run without them; with REAL=1 the demo then fails
# make test            style, types, and the tests that take seconds; its last lines say what this machine has left out
# make test-left-out   the tests that `make test` has left out, for example as root. LIST=... names another copy's list
# make test-slow       the slower tests of whole programs, which CI runs after `make test`
# make test-long       the further variations, and tests that take minutes
# make test-hosts      200 random hosts against a model of who reaches what; SEED=2 draws others, COUNT=20 fewer
# make test-kernel     tests with WireGuard in the kernel: this machine's, or a guest's. SMOKE=1 runs the quickest
# make test-machines   whole Debian machines with systemd; needs root. SMOKE=1 runs the quickest
# make test-versions   the quick tests in a new environment: with another PYTHON=..., or with LOWEST=1 for the oldest
#                      Python packages that setup.cfg allows
# make test-all        all of the above, `make scenarios` and `make soak`, with a table; needs root, and takes hours.
#                      It skips what has passed on the same code. ONLY='hosts soak' chooses suites
# make soak            one mesh with all features on, and one mishap after another for MINUTES=30; SEED=2 draws others.
#                      CLOCK=quick runs it in a guest whose clock jumps over waits; PAUSE=600 puts seconds between mishaps
# make soak-day        two daemons live for HOURS=24 in such a guest, and must not keep growing
# make week            a household goes through EVENTS=100 everyday events, and `status` and `doctor` are judged.
#                      SERVER=home puts its server at home; CHECKOUT=... takes other daemons; SEED and CLOCK as for soak
# make fuzz            odd bytes for each parser that reads the network, MINUTES=5 each; ONLY='dns routers' chooses some
# make check           style, types, and the quick tests of the folders in which something has changed
# make lint            style, types and the directions of imports
# make bench [QUICK=1] measures the figures in docs/reference/performance.md
# make bench-names     only how many names a second are answered
# make bench-pairs     only how hosts in different kinds of networks reach each other
# make scenarios       every scenario of the library, simulated; NODES=1000 SEEDS=10 for more, WORLD=real for daemons
# make install         smegmesh for this machine, in /opt/smegmesh; make uninstall removes it
# make deb             a package for the release of Debian that runs here, in build/
# make release         tar files, .deb and .rpm with their own Python, in build/release; needs micromamba.
#                      PROCESSOR=x86_64 or aarch64 builds for one only, and TAR=1 only the tar files. KEY=FILE signs them,
#                      and makes a source for apt
# make renew-locks     locks the newest versions of everything that `make install` and `make release` include
# make docs            the manual as a site with search, in build/site; a broken link fails
# make manual          the manual page, build/smeg-cli.1
# make image           the container image
# make wireguard-go    the locked wireguard-go, for hosts whose kernel has no WireGuard; needs Go 1.24. A later
#                      `make install` or `make deb` includes it
# make clean           remove everything that these targets have built
#
# PYTHON=... chooses the interpreter (3.11 or later). As root on Debian, missing packages are installed.

PYTHON ?= python3
DOCKER ?= docker
IMAGE ?= smegmesh
PREFIX ?= /opt/smegmesh
BUILD ?= build
# Tests of daemons wait for most of their time, so there are more workers than processors.
WORKERS ?= $(shell echo $$(($$(nproc) < 6 ? 2 * $$(nproc) + 1 : 12)))
PYTEST_FLAGS ?= -n $(WORKERS) --dist loadfile --no-loadscope-reorder
LIST ?= $(BUILD)/left-out

bin := .venv/bin
quick_tests = $(bin)/python -m pytest -m '(not slow or also_quick) and not long and not kernel' $(PYTEST_FLAGS)
metadata := setup.cfg setup.py pyproject.toml

# The tests start the programs hundreds of times, so Python has to keep their compiled code.
unexport PYTHONDONTWRITEBYTECODE

# The PATH of ordinary users often lacks these folders.
export PATH := $(PATH):/usr/local/sbin:/usr/sbin:/sbin

packaging := smeg/edges/packaging
releasing = -m smeg.edges.packaging.release --cache '$(BUILD)/cache'
# $(call need,COMMAND:PACKAGE ...): install the packages of the commands that are missing, or say which they are.
need = sh $(packaging)/needs.sh programs $(1) || exit
need_python = sh $(packaging)/needs.sh python $(PYTHON)
kernel_wireguard = sh $(packaging)/needs.sh kernel-wireguard

.PHONY: docs demo test test-left-out test-slow test-long test-hosts test-kernel kernel-packages test-machines test-versions test-all soak soak-day week fuzz check lint compiled-tests bench scenarios bench-names bench-pairs clean image manual install uninstall deb release renew-locks wireguard-go python-packages demo-packages test-packages

demo: .venv/installed | demo-packages
	@KEEP='$(KEEP)' REAL='$(REAL)' $(bin)/python -m scenarios.demo

test: .venv/installed-dev | test-packages
	@$(MAKE) --no-print-directory --jobs=2 lint compiled-tests
	$(quick_tests) --ignore tests/machines --list-left-out='$(LIST)'

test-left-out: .venv/installed-dev | test-packages
	$(if $(file <$(LIST)),$(quick_tests) '@$(LIST)',@echo 'No test was left out.' <'$(LIST)')

test-slow: .venv/installed-dev | test-packages
	$(bin)/python -m pytest -m 'slow and not long and not kernel' $(PYTEST_FLAGS) --ignore tests/machines

# The time limit only ends tests that hang. Some of these tests compute for minutes, and share a processor with others.
test-long: .venv/installed-dev | test-packages
	$(bin)/python -m pytest -m '(long or hypothesis) and not kernel' --hypothesis-profile=thorough --timeout=1800 \
	  $(PYTEST_FLAGS) --ignore tests/machines

# ONLY='...' runs the combinations that a failure names. Each failure waits a minute, so the run ends after five.
test-hosts: .venv/installed-dev | test-packages
	SMEG_HOSTS_SEED='$(SEED)' SMEG_HOSTS_COUNT='$(or $(COUNT),200)' SMEG_HOSTS_ONLY='$(ONLY)' \
	  $(bin)/python -m pytest --maxfail=5 --tb=short tests/random_hosts

# ONLY=... names files or tests. KERNEL=host, user-mode or qemu chooses the kernel.
test-kernel: .venv/installed-dev | test-packages kernel-packages
	@$(bin)/python -m compileall -q smeg actors scenarios
	$(bin)/python -m tests.kernel.suite $(if $(SMOKE),--smoke) $(addprefix --kernel=,$(KERNEL)) $(if $(ONLY),'$(ONLY)')

test-machines: WORKERS = 3
test-machines: .venv/installed-dev
	@($(call need,mmdebstrap:mmdebstrap dnsmasq:dnsmasq-base nft:nftables ip:iproute2 git:git \
	  gpg:gpg gpg-agent:gpg-agent apt-ftparchive:apt-utils \
	  $$([ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || echo debian-archive-keyring))) || true
	$(bin)/python -m pytest $(if $(SMOKE),-m smoke) $(PYTEST_FLAGS) tests/machines

# TESTS=... names other tests. uv can choose the lowest versions, and pip cannot.
versions := $(BUILD)/versions
TESTS ?= --quick --ignore tests/daemons --ignore tests/machines --ignore tests/scenarios
test-versions: | test-packages
	@$(need_python)
	$(PYTHON) -m venv --clear $(versions)
	$(versions)/bin/pip install --quiet --disable-pip-version-check uv
	$(versions)/bin/uv pip install --quiet --python $(versions) $(if $(LOWEST),--resolution lowest-direct) --editable '.[dev]'
	$(versions)/bin/python -m pytest -m 'not kernel and not long and not machines' $(PYTEST_FLAGS) $(TESTS)

test-all: .venv/installed-dev
	@[ "$$(id -u)" = 0 ] || { echo 'Only root can run all tests. Use `sudo make test-all`.' >&2; exit 1; }
	@$(call need,git:git)
	@$(bin)/python -m tests.all_suites $(ONLY)

soak: .venv/installed-dev | test-packages $(if $(CLOCK),kernel-packages)
	$(if $(filter-out quick,$(CLOCK)),$(error CLOCK is either `quick` or not set))
	@$(bin)/python -m compileall -q smeg actors scenarios
	SMEG_SOAK_MINUTES='$(or $(MINUTES),30)' SMEG_SOAK_PAUSE='$(PAUSE)' SMEG_SEED='$(or $(SEED),1)' \
	  $(if $(CLOCK),$(bin)/python -m tests.kernel.run --quick-clock --) \
	  $(bin)/python -m pytest --capture=no --tb=short tests/soak/test_soak.py

soak-day: .venv/installed-dev | test-packages kernel-packages
	@$(bin)/python -m compileall -q smeg actors scenarios
	SMEG_SOAK_HOURS='$(or $(HOURS),24)' $(bin)/python -m tests.kernel.run --quick-clock -- \
	  $(bin)/python -m pytest --capture=no --tb=short tests/soak/test_day.py

week: .venv/installed-dev | test-packages $(if $(CLOCK),kernel-packages)
	$(if $(filter-out quick,$(CLOCK)),$(error CLOCK is either `quick` or not set))
	$(if $(filter-out cloud home,$(SERVER)),$(error SERVER is either `cloud` or `home`))
	@$(bin)/python -m compileall -q smeg actors scenarios
	SMEG_WEEK_EVENTS='$(or $(EVENTS),100)' SMEG_WEEK_CHECKOUT='$(CHECKOUT)' SMEG_SEED='$(or $(SEED),1)' \
	  $(if $(CLOCK),$(bin)/python -m tests.kernel.run --quick-clock --) \
	  $(bin)/python -m pytest --capture=no --show-capture=no --tb=short -m long -k $(or $(SERVER),cloud) tests/household

fuzz: .venv/installed-fuzz
	$(bin)/python -m tests.fuzzing.suite $(addprefix --minutes=,$(MINUTES)) $(ONLY)

# Tests the folders with uncommitted changes. If there are none, it tests those that the last commit has changed.
check: lint
	@changed=$$(git diff --name-only HEAD; git ls-files --others --exclude-standard); \
	folders=$$(echo "$${changed:-$$(git diff --name-only HEAD~1)}" | sed -nE \
	  -e 's#^(smeg|tests)/([a-z]+)/.*#tests/\2#p' -e 's#^(actors|scenarios)/.*#tests/\1#p' | sort -u); \
	for folder in $$folders; do [ -d $$folder ] && there="$$there $$folder"; done; \
	echo "tests of:$$there"; \
	$(bin)/python -m pytest --quick -m 'not kernel and not machines' $(PYTEST_FLAGS) $$there tests/test_*.py

lint: .venv/installed-dev
	$(bin)/ruff check
	$(bin)/ruff format --check --quiet
	$(bin)/mypy
	$(bin)/lint-imports

# Otherwise each worker would compile all tests and sources for itself. Errors are shown when the tests run.
compiled-tests: .venv/installed-dev
	@$(bin)/python -m pytest --collect-only --ignore tests/machines >/dev/null || true

# QUICK=1 measures small meshes, ARGS='--part failures' a part of it.
bench: .venv/installed-dev | demo-packages
	@($(call need,iperf3:iperf3 nft:nftables dnsperf:dnsperf serf:serf ethtool:ethtool)) || true
	@[ -x $(bin)/wireguard-go ] || $(MAKE) --no-print-directory wireguard-go || echo 'Measuring with the installed one.'
	@$(bin)/python -m tests.measuring.bench $(if $(QUICK),--quick) $(ARGS)

bench-names: override ARGS += --part names
bench-pairs: override ARGS += --part pairs
bench-names bench-pairs: bench

# WORLD=real PATIENCE=3 takes an hour. Scenarios that this machine cannot play (status 3) are reported, and do not fail.
scenario_world = $(if $(filter real,$(WORLD)),--world real --patience $(or $(PATIENCE),1) $(addprefix --nodes ,$(NODES)),--nodes $(or $(NODES),50))
# These scripts' shares of a core fit only their own sizes. Among 50 hosts, a join or the calm itself needs more.
own_size = scenarios/library/all-short-of-time.yaml scenarios/library/late-leader.yaml
scenarios: .venv/installed $(if $(filter real,$(WORLD)),| test-packages)
	@$(bin)/smeg-scenario run --quiet --seeds $(or $(SEEDS),1) $(scenario_world) $(ARGS) \
	  $(filter-out $(own_size),$(sort $(wildcard scenarios/library/*.yaml))) $(if $(filter real,$(WORLD)),|| [ $$? = 3 ])
	@$(if $(filter real,$(WORLD)),,$(bin)/smeg-scenario run --quiet --seeds $(or $(SEEDS),1) $(ARGS) $(own_size))

# Unless PYTHON is given, this takes the folder from `make release`, or else looks for a suitable Python.
install:
	@sh $(packaging)/from-source.sh install '$(BUILD)' '$(PREFIX)' $(if $(filter file,$(origin PYTHON)),,'$(PYTHON)')

uninstall:
	@sh $(packaging)/install.sh uninstall --prefix '$(PREFIX)'

deb:
	@sh $(packaging)/from-source.sh deb '$(BUILD)'

# The signing key is within reach of this program, so its environment has only locked packages. A package without
# a wheel for this Python is compiled by the locked setuptools, because build isolation would fetch the newest.
release:
	@[ -d '$(BUILD)/cache' ] || printf '%s\n' \
	  'The first release fetches its tools. It takes about 2.3 GB of space and over five minutes of processor time.' \
	  'TAR=1 builds only the tar files, and PROCESSOR=x86_64 or aarch64 builds for one processor; both take less.' \
	  '`make install` needs no release, and `smeg-cli add` needs one only for a machine that cannot build smegmesh.'
	@$(need_python)
	@echo 'Making an environment for the build ...'
	@$(PYTHON) -m venv --clear '$(BUILD)/releasing'
	@for lock in build-requirements.txt requirements.txt; do \
	  '$(BUILD)/releasing/bin/python' -m pip install --quiet --disable-pip-version-check \
	    --require-hashes --no-build-isolation -r $(packaging)/locks/$$lock || exit; \
	done
	@$(call need,$(if $(KEY),gpg:gpg gpg-agent:gpg-agent apt-ftparchive:apt-utils))
	@'$(BUILD)/releasing/bin/python' $(releasing) build '$(BUILD)' \
	  $(addprefix --processor=,$(PROCESSOR)) $(if $(TAR),--tar-only) $(if $(KEY),--key '$(KEY)')

renew-locks: .venv/installed
	@$(bin)/python $(releasing) renew-locks

docs: .venv/installed-docs
	$(bin)/zensical build --config-file .mkdocs.yml --clean --strict
	@echo 'To read it: $(bin)/python -m http.server --bind 127.0.0.1 --directory build/site'

manual: build/smeg-cli.1

build/smeg-cli.1: $(wildcard smeg/cli/*.py) | .venv/installed
	@mkdir -p build
	$(bin)/smeg-cli manual > $@

wireguard-go: .venv/installed
	@command -v go >/dev/null || { echo 'Go 1.24 or later is missing: https://go.dev/dl' >&2; exit 1; }
	CGO_ENABLED=0 go -C $(packaging)/locks build -trimpath -o "$$PWD/$(bin)/wireguard-go" golang.zx2c4.com/wireguard
	@$(bin)/wireguard-go --version | head -n 1

image:
	$(DOCKER) build --tag $(IMAGE) .

clean:
	rm -rf .venv build dist smegmesh.egg-info .cache .hypothesis .import_linter_cache .mypy_cache .pytest_cache .ruff_cache
	find smeg actors scenarios tests -name __pycache__ -prune -exec rm -rf {} +

# An editable install, so that the commands always run the code in this folder.
.venv/installed: $(metadata) | .venv/bin/pip
	$(bin)/pip install --quiet --disable-pip-version-check --editable .
	@touch $@

.venv/installed-dev: $(metadata) | .venv/bin/pip
	$(bin)/pip install --quiet --disable-pip-version-check --editable '.[dev]'
	@touch .venv/installed $@

.venv/installed-docs: .venv/installed
	$(bin)/pip install --quiet --disable-pip-version-check --editable '.[docs]'
	@touch $@

.venv/installed-fuzz: .venv/installed-dev
	$(bin)/pip install --quiet --disable-pip-version-check --editable '.[fuzz]'
	@touch $@

.venv/bin/pip: | python-packages
	$(PYTHON) -m venv --clear .venv

python-packages:
	@[ -x .venv/bin/pip ] || $(need_python)

# If one of these programs is missing, the demo runs without tunnels, and says so.
demo-packages: | python-packages
	@($(call need,ip:iproute2 ping:iputils-ping unshare:util-linux mount:mount hostname:hostname)) || true
	@$(kernel_wireguard) || \
	($(call need,wireguard-go:wireguard-go $$([ "$$(id -u)" != 0 ] || echo wg:wireguard-tools))) || true

# Tests whose programs are missing are left out, and the run says so.
test-packages: | python-packages
	@($(call need,ip:iproute2 ping:iputils-ping unshare:util-linux mount:mount hostname:hostname ps:procps \
	  wireguard-go:wireguard-go wg:wireguard-tools nft:nftables ip6tables:iptables dbus-daemon:dbus-daemon \
	  traceroute:traceroute dig:bind9-dnsutils dnsmasq:dnsmasq-base dot:graphviz curl:curl miniupnpd:miniupnpd \
	  tayga:tayga ethtool:ethtool zbarimg:zbar-tools)) || true
	@($(call need,chromium:chromium)) || true

# A guest is needed unless root has a kernel with WireGuard. QEMU is needed only if User-Mode Linux cannot be built.
kernel-packages: .venv/installed-dev
	@[ -z '$(filter-out host,$(KERNEL))' ] && [ "$$(id -u)" = 0 ] && $(kernel_wireguard) || { \
	  $(call need,modprobe:kmod gcc:gcc flex:flex bison:bison bc:bc xz:xz-utils); \
	  [ '$(KERNEL)' != qemu ] && $(bin)/python -m tests.kernel.user_mode || { $(call need,qemu-system-x86_64:qemu-system-x86); }; }
