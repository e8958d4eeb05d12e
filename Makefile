# make demo [KEEP=1]   three nodes on this machine: they form a mesh, and recover from a failure
# make test            style, types, and the tests that take seconds; its last lines say what this machine has left out
# make test-slow       the slower tests of whole programs, which CI runs after `make test`
# make test-long       the further variations, and tests that take minutes
# make test-hosts      200 random hosts against a model of who reaches what; SEED=2 draws others, COUNT=20 fewer
# make test-kernel     tests with WireGuard in the kernel: this machine's, or a guest's. SMOKE=1 runs the quickest
# make test-machines   whole Debian machines with systemd; needs root. SMOKE=1 runs the quickest
# make test-versions   the quick tests in a new environment: with another PYTHON=..., or with LOWEST=1 for the oldest
#                      Python packages that setup.cfg allows
# make soak            one mesh with all features on, and one mishap after another for MINUTES=30; SEED=2 draws others.
#                      CLOCK=quick runs it in a guest whose clock jumps over waits; PAUSE=600 puts seconds between mishaps
# make soak-day        two daemons live for HOURS=24 in such a guest, and must not keep growing
# make fuzz            odd bytes for each parser that reads the network, MINUTES=5 each; ONLY='dns routers' chooses some
# make check           style, types, and the quick tests of the folders in which something has changed
# make lint            style, types and the directions of imports
# make bench [QUICK=1] measures the figures in docs/performance.md
# make bench-names     only how many names a second are answered
# make bench-pairs     only how hosts in different kinds of networks reach each other
# make scenarios       every scenario of the library, simulated; NODES=1000 SEEDS=10 for more, WORLD=real for daemons
# make install         smegmesh for this machine, in /opt/smegmesh; make uninstall removes it
# make deb             a package for the release of Debian that runs here, in build/
# make manual          the manual page, build/smeg-cli.1
# make image           the container image
# make wireguard-go    the newest wireguard-go, for hosts whose kernel has no WireGuard; needs Go 1.23. A later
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

bin := .venv/bin
metadata := setup.cfg setup.py pyproject.toml

# The tests start the programs hundreds of times, so Python has to keep their compiled code.
unexport PYTHONDONTWRITEBYTECODE

# The sources of a package. They are copied first, so that a build leaves no files of root in the repository.
sources := setup.py setup.cfg pyproject.toml README.md LICENSE smeg actors scenarios docs/examples $(wildcard docs/*.md)

# $(call environment,FOLDER): a virtual environment with smegmesh, the Python packages that it needs, and the program from
# `make wireguard-go`. Everybody may use it, whatever the umask is. venv would keep the links to another Python.
define environment
if [ -e $(1)/pyvenv.cfg ] && [ "$$($(1)/bin/python -c '$(real_python)' 2>/dev/null)" != "$$($(PYTHON) -c '$(real_python)')" ]; \
then find $(1)/bin -name 'python*' -type l -delete; fi && \
umask 022 && $(PYTHON) -m venv $(1) && copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && \
tar -c --exclude=__pycache__ $(sources) | tar -x -C "$$copy" && \
$(1)/bin/pip install --quiet --disable-pip-version-check --upgrade "$$copy[api]" && \
if [ -x $(bin)/wireguard-go ]; then install $(bin)/wireguard-go $(1)/bin/; fi && \
chmod -R a-s,u=rwX,go=rX $(1)
endef

# The folder for manual pages and shell completions of programs that were installed without a package.
shared := /usr/local/share

# The PATH of ordinary users often lacks these folders.
export PATH := $(PATH):/usr/local/sbin:/usr/sbin:/sbin

# $(call need,COMMAND:PACKAGE ...): install the packages of the commands that are missing, or say which they are.
define need
missing=$$(for pair in $(1); do command -v "$${pair%%:*}" >/dev/null || echo "$${pair#*:}"; done | sort -u | xargs); \
if [ -n "$$missing" ]; then $(call install,$$missing); fi
endef

# apt's package lists may be old or missing. So they are updated after a failure.
apt_install := DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends
install = if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
	echo "installing $(1)"; \
	$(apt_install) $(1) >/dev/null 2>&1 || { apt-get update -qq && $(apt_install) $(1) >/dev/null; }; \
	else echo "These Debian packages, or their equivalents, are missing: $(1)" >&2; \
	echo "To install them on Debian: sudo apt-get install $(1)" >&2; exit 1; fi

# Programs for `python -c`. The service sees neither home folders nor /tmp (ProtectHome and PrivateTmp in its unit), so
# `hidden_folder` prints the first such place among those of this Python and the arguments.
new_enough := import sys; sys.exit(sys.version_info < (3, 11))
real_python := import os, sys; print(os.path.realpath(sys.executable))
python_package := import sys; print("python%d.%d" % sys.version_info[:2])
hidden_folder := import os, re, sys; \
	places = [form(each) for each in (*sys.argv[1:], sys.base_prefix, os.path.dirname(sys._base_executable)) \
	  for form in (os.path.abspath, os.path.realpath)]; \
	print(next((each for each in places if re.match("/(home|root|run/user|tmp|var/tmp)/", each + "/")), ""))

# A Python without ensurepip would make an environment without pip.
define has_python
command -v $(firstword $(PYTHON)) >/dev/null || { $(call install,python3 python3-venv); }; \
$(PYTHON) -c '$(new_enough)' || { \
  echo "smegmesh needs Python 3.11 or later, and $(PYTHON) is $$($(PYTHON) --version 2>&1)." >&2; \
  echo "Install a newer one (on Ubuntu 22.04: sudo apt-get install python3.11), and name it: make $(MAKECMDGOALS) PYTHON=python3.11" >&2; \
  exit 1; }; \
$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || { $(call install,$$($(PYTHON) -c '$(python_package)')-venv); }
endef

# pip compiles the packages that have no wheel: immutables for Python 3.14, and for processors other than 64-bit x86 and
# arm also cffi, PyNaCl, PyYAML and pyzmq.
define has_compiler
set -- $$($(PYTHON) -c 'import platform, sys, sysconfig; print(sys.version_info >= (3, 14), \
  sys.maxsize < 2**32 or platform.machine() not in ("x86_64", "aarch64"), sysconfig.get_path("include"))'); \
lacks() { ! echo "#include <$$1>" | cc -E - >/dev/null 2>&1; }; missing=; \
if [ $$1 = True ] || [ $$2 = True ]; then \
  ! lacks stdio.h || missing="gcc libc6-dev"; \
  [ -e "$$3/Python.h" ] || missing="$$missing $$($(PYTHON) -c '$(python_package)')-dev"; fi; \
if [ $$2 = True ]; then \
  command -v c++ >/dev/null || missing="$$missing g++"; command -v pkg-config >/dev/null || missing="$$missing pkg-config"; \
  ! lacks ffi.h || missing="$$missing libffi-dev"; ! lacks zmq.h || missing="$$missing libzmq3-dev"; fi; \
if [ -n "$$missing" ]; then missing=$$(echo $$missing); \
  echo "Some Python packages have to be compiled for this Python or this processor."; $(call install,$$missing); fi
endef

define service_sees_python
hidden=$$($(PYTHON) -c '$(hidden_folder)' $(PREFIX)) && if [ -n "$$hidden" ] && [ -d /run/systemd/system ]; then \
  echo "The service could not start: systemd hides home folders and /tmp from it, and so $$hidden." >&2; \
  echo "Nothing was installed. Keep PREFIX and Python elsewhere: make install PYTHON=/usr/bin/python3, or with a Python" >&2; \
  echo "in /opt, such as that from: sudo uv python install --install-dir /opt/python 3.13" >&2; exit 1; fi
endef

# The first Python that is new enough, and that the service can see.
service_python = $(shell for each in python3 /usr/bin/python3 /usr/bin/python3.1[1-9] /usr/local/bin/python3.1[1-9]; do \
	$$each -c '$(new_enough)' 2>/dev/null && [ -z "$$($$each -c '$(hidden_folder)')" ] && echo $$each && exit; done; echo python3)

# Whether the kernel has WireGuard. The test runs in a new network namespace, so it leaves nothing behind.
kernel_wireguard = unshare $$([ "$$(id -u)" = 0 ] || echo --user --map-root-user) --net \
	ip link add probe type wireguard 2>/dev/null

.PHONY: demo test test-slow test-long test-hosts test-kernel kernel-packages test-machines test-versions soak soak-day fuzz check lint compiled-tests bench scenarios bench-names bench-pairs clean image manual install uninstall deb wireguard-go python-packages demo-packages test-packages

demo: .venv/installed | demo-packages
	@KEEP='$(KEEP)' $(bin)/python -m scenarios.demo

test: .venv/installed-dev | test-packages
	@$(MAKE) --no-print-directory --jobs=2 lint compiled-tests
	$(bin)/python -m pytest -m 'not slow and not long and not kernel' $(PYTEST_FLAGS) --ignore tests/machines

test-slow: .venv/installed-dev | test-packages
	$(bin)/python -m pytest -m 'slow and not long and not kernel' $(PYTEST_FLAGS) --ignore tests/machines

test-long: .venv/installed-dev | test-packages
	$(bin)/python -m pytest -m '(long or hypothesis) and not kernel' --hypothesis-profile=thorough $(PYTEST_FLAGS) --ignore tests/machines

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
	  $$([ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || echo debian-archive-keyring))) || true
	$(bin)/python -m pytest $(if $(SMOKE),-m smoke) $(PYTEST_FLAGS) tests/machines

# TESTS=... names other tests. uv can choose the lowest versions, and pip cannot.
versions := $(BUILD)/versions
TESTS ?= --quick --ignore tests/daemons --ignore tests/machines --ignore tests/scenarios
test-versions: | test-packages
	@$(has_python)
	@$(has_compiler)
	$(PYTHON) -m venv --clear $(versions)
	$(versions)/bin/pip install --quiet --disable-pip-version-check uv
	$(versions)/bin/uv pip install --quiet --python $(versions) $(if $(LOWEST),--resolution lowest-direct) --editable '.[dev]'
	$(versions)/bin/python -m pytest -m 'not kernel and not long and not machines' $(PYTEST_FLAGS) $(TESTS)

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
scenarios: .venv/installed $(if $(filter real,$(WORLD)),| test-packages)
	@$(bin)/smeg-scenario run --quiet --seeds $(or $(SEEDS),1) $(scenario_world) $(ARGS) \
	  $(sort $(wildcard scenarios/library/*.yaml)) $(if $(filter real,$(WORLD)),|| [ $$? = 3 ])

# Unless PYTHON is given, one that is too old or in a home folder is passed over.
ifeq ($(origin PYTHON) $(filter install,$(MAKECMDGOALS)),file install)
install: PYTHON := $(service_python)
endif
install:
	@$(has_python)
	@$(service_sees_python)
	@$(has_compiler)
	@$(call need,ip:iproute2)
	@$(kernel_wireguard) || command -v wireguard-go >/dev/null || ($(call need,wireguard-go:wireguard-go)) || true
	@$(call environment,$(PREFIX))
	@umask 022 && mkdir -p /usr/local/bin && ln -sf $(PREFIX)/bin/smeg-* /usr/local/bin/
	@umask 022 && cd $(PREFIX)/share && find bash-completion fish man zsh -name '*smeg-cli*' | while read -r file; do \
	  mkdir -p "$(shared)/$${file%/*}" && ln -sf "$(PREFIX)/share/$$file" "$(shared)/$$file"; done
	@! $(PREFIX)/bin/smeg-cli list-meshes >/dev/null 2>&1 || $(PREFIX)/bin/smeg-cli service restart
	@echo 'smegmesh is installed. What to run next:'
	@echo '  on your first machine:   sudo smeg-cli up'
	@echo '  on every other machine:  the command that this prints on the first one'

# Configuration, keys and meshes stay, in /etc/smegmesh and /var/lib/smegmesh.
uninstall:
	@[ ! -x $(PREFIX)/bin/smeg-cli ] || $(PREFIX)/bin/smeg-cli service remove
	@find /usr/local/bin $(shared) -lname '$(PREFIX)/*' -delete
	rm -rf $(PREFIX)

# For Debian's own Python, whatever PYTHON is.
deb: override PYTHON := /usr/bin/python3
deb:
	@$(has_python)
	@$(has_compiler)
	@rm -rf $(BUILD)/deb
	@$(call environment,$(abspath $(BUILD))/deb/usr/lib/smegmesh)
	@smeg/edges/system/debian/build $(BUILD)

manual: build/smeg-cli.1

build/smeg-cli.1: $(wildcard smeg/cli/*.py) | .venv/installed
	@mkdir -p build
	$(bin)/smeg-cli manual > $@

wireguard-go: .venv/installed
	@command -v go >/dev/null || { echo 'Go 1.23 or later is missing: https://go.dev/dl' >&2; exit 1; }
	CGO_ENABLED=0 GOBIN='$(abspath $(bin))' go install golang.zx2c4.com/wireguard@latest
	@mv $(bin)/wireguard $(bin)/wireguard-go && $(bin)/wireguard-go --version | head -n 1

image:
	$(DOCKER) build --tag $(IMAGE) .

clean:
	rm -rf .venv build dist smegmesh.egg-info .hypothesis .import_linter_cache .mypy_cache .pytest_cache .ruff_cache
	find smeg actors scenarios tests -name __pycache__ -prune -exec rm -rf {} +

# An editable install, so that the commands always run the code in this folder.
.venv/installed: $(metadata) | .venv/bin/pip
	$(bin)/pip install --quiet --disable-pip-version-check --editable .
	@touch $@

.venv/installed-dev: .venv/installed
	$(bin)/pip install --quiet --disable-pip-version-check --editable '.[dev]'
	@touch $@

.venv/installed-fuzz: .venv/installed-dev
	$(bin)/pip install --quiet --disable-pip-version-check --editable '.[fuzz]'
	@touch $@

.venv/bin/pip: | python-packages
	$(PYTHON) -m venv --clear .venv

python-packages:
	@[ -x .venv/bin/pip ] || { $(has_python); $(has_compiler); }

demo-packages: | python-packages
	@$(call need,ip:iproute2 ping:iputils-ping unshare:util-linux mount:mount hostname:hostname)
	@$(kernel_wireguard) || \
	{ $(call need,wireguard-go:wireguard-go $$([ "$$(id -u)" != 0 ] || echo wg:wireguard-tools)); }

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
