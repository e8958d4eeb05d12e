// The web UI's hints for the problems and notes of `status`, chosen by their codes.
//
// A code is listed if the web UI can do the job, whatever the cause. The others keep the daemon's hint, because their
// remedy needs a terminal.

const STOP_EXIT = "to continue without an exit node, press 'Stop using it' in the tab Routes";
const ITS_DETAILS = "its details in the tab Machines have its problems";

export const HINTS = {
  "notify-failed": "smeg-node keeps trying; check the webhook and the kill switch under 'Alerts' in the tab Settings",
  "notify-unmatched": "set the watched machines again under 'Alerts' in the tab Settings",
  "token-overdrawn": "evict each in the tab Machines, then invite those that belong to the mesh again",
  "subnet-router-impaired": `on an admin, ${ITS_DETAILS}`,
  "ipv4-full": "evict members that are gone, in the tab Machines",
  "ipv4-changed": "the tab Machines has the new one; DNS already has it",
  "ipv4-unused": "an admin can turn IPv4 on in the tab Settings",
  "range-changed": "the tab Routes has the mapped subnets",
  "subnet-conflict": "give this machine the tag nested-subnets; if its site is a service, choose another site",
  "range-taken": "share the subnet again in the tab Routes, with another 'Mapped subnet'",
  "share-hidden": "give that interface other addresses; or use the mapped subnet, which the tab Routes shows",
  "no-provider": "one healthy provider is enough; the tab Routes shows the providers and their check",
  "exit-avoided": `that exit node is used again once it recovers; on an admin, ${ITS_DETAILS}`,
  "exit-impaired": `check the exit node; ${STOP_EXIT}`,
  "exit-forbidden": `an admin can allow it in the tab Rules, or for a guest in the tab People; ${STOP_EXIT}`,
  "exit-daemon-down": `start smeg-node on the exit node; ${STOP_EXIT}`,
  "exit-loop": "choose another exit node in the tab Routes, or stop using one",
  "exit-gone": `traffic resumes when an exit node is back; ${STOP_EXIT}`,
  "exit-paused": "to end the pause now, choose the exit node again in the tab Routes",
  "name-taken": "the name resolves to that member; rename this machine in the tab Machines",
  "name-given": "the tab DNS shows its target; give this machine another name or alias",
  "names-conflict": "the tab DNS shows the records in force; repeat the change that you want to keep",
};

export const problemInPageWords = (problem) => ({ ...problem, hint: HINTS[problem.code] ?? problem.hint });
