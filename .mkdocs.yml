# The site that `make docs` builds with Zensical.
site_name: smegmesh
site_dir: build/site
theme:
  font: false
  features: [navigation.tabs, navigation.sections, content.code.copy, search.highlight]
nav:
  - Home: index.md
  - Start:
      - start/tutorial.md
      - start/concepts.md
      - start/faq.md
      - guides/from-wireguard.md
      - guides/from-tailscale.md
  - Guides:
      - Machines:
          - guides/install.md
          - guides/upgrade.md
          - guides/members.md
          - guides/phones.md
          - guides/sso.md
          - guides/docker.md
          - guides/userspace.md
          - guides/fleets.md
          - guides/admins.md
      - Networking:
          - guides/nat-traversal.md
          - guides/subnet-routers.md
          - guides/services.md
          - guides/exit-nodes.md
          - guides/bridges.md
          - guides/dns.md
          - guides/https.md
          - guides/acls.md
          - guides/firewall.md
      - Operation:
          - guides/alerts.md
          - guides/mounts.md
          - guides/web-ui.md
          - guides/troubleshooting.md
  - Reference:
      - reference/commands.md
      - reference/configuration.md
      - reference/problems.md
      - reference/state-folder.md
      - reference/metrics.md
      - reference/api.md
      - reference/security.md
      - reference/performance.md
      - reference/limits.md
      - reference/comparison.md
  - Design:
      - architecture.md
      - internals/protocol.md
      - internals/paths.md
      - internals/formats.md
      - internals/scenarios.md
      - internals/testing.md
