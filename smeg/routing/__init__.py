"""Routes to prefixes through other members, across any number of meshes. `docs/routing.md` has the rules.

core                       the routing table of the daemon; start here
received_advertisements    which advertisements in one mesh count
member_advertisements      verifies the advertisements of one member, hop by hop
foreign_members            verifies the bridges in meshes to which this node does not belong
path_vector                chooses among the advertised routes, without loops at any moment
routed_mesh                the routes and this node's advertisements in one mesh, until they are sent
own_offers                 which of this node's own networks are held back, because they do not work
across_meshes              the questions that concern several meshes at once
mesh_ipv4                  IPv4 addresses and shared networks in one mesh
claims                     whether this node keeps an address or a range that another member has, too
advertisement_budget       which advertisements a bridge publishes if not all fit
advertisement_labels       the annexes in which advertisements travel
probing                    when the uplink of an exit, or a network behind this node, counts as lost
problems                   the texts of the problems that all of these report
"""
