"""A simulated mesh whose only admin is a laptop, with the root key in its owner's hands."""

from smeg.documents.recovery_codes import write_code
from tests.access.company import Company


class Home(Company):
    """`laptop` has founded the mesh, and invited `web` and `nas`. The other hosts are in no mesh."""

    def __init__(self, hosts=4, seed=1):
        super().__init__(hosts, seed)
        self.laptop, self.web, self.nas, *self.others = self.hosts
        self.hire(self.web)
        self.hire(self.nas, "--tag", "storage")
        self.code = write_code(self.laptop.disk.load().meshes[0].root_seed.reveal())
        self.laptop.do("root-forget")
        self.phone = self.web.add_device("phone")

    def add_admin(self, host):
        self.laptop.does("admin", "add", host.name, input=self.code)

    def steal(self):
        """All that was done so far is rightful."""
        self.run(30)
        self.stolen_at = self.runtime.time
        self.before = self.state()
        self.run(3)

    @property
    def since(self):
        return f"{round(self.runtime.time - self.stolen_at)}s"

    def recover(self, *options, on=None):
        answer = (on or self.web).does("recover", self.laptop.name, "--since", self.since, *options, input=self.code)
        self.run(40)
        return answer

    def preview(self, on=None):
        return (on or self.web).shows("recover", self.laptop.name, "--since", self.since, "--dry-run")

    def refusal(self, *options, on=None, code=None):
        argv = ("recover", self.laptop.name, "--since", self.since, *options)
        return (on or self.web).refuses(*argv, input=code or self.code)

    def state(self, seen_by=None):
        """All but the laptop, as users see it."""
        host = seen_by or self.web
        listed = host.shows("members")
        rows = [row for row in (*listed["members"], *listed["statics"]) if row["name"] != self.laptop.name]
        fields = ("address", "ipv4", "tags", "owner", "ends", "disabled", "exit", "prefixes")
        facts = host.view.facts
        return {
            "machines": {row["name"]: {name: row.get(name) for name in fields} for row in rows},
            "rules": host.shows("rules", "show")["text"],
            "names": sorted(facts.settings.dns_records.by_key),
            "services": sorted(facts.settings.service_addresses),
            "network": facts.network,
        }

    def assert_restored(self, *hosts):
        for host in hosts or (self.web, self.nas):
            differences = {key: (value, self.before[key]) for key, value in self.state(host).items()}
            differences = {key: pair for key, pair in differences.items() if pair[0] != pair[1]}
            assert not differences, f"on {host}, now and before: {differences}"
            assert self.laptop.key not in host.view.facts.members
