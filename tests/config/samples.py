"""A configuration with all keys, and values that are wrong."""

ALL = """
stateDir: /srv/state
runtimeDir: /srv/run
name: paris-1
role: client
publicEndpoint: ["2001:db8::1", "[2001:db8::2]:51801", 192.0.2.1, "Host.Example:51802"]
ipDiscovery: peers
portMapping: true
gossipPort: 0
gossipAddress: "*"
backend: dry-run
wireguardProgram: /usr/bin/wireguard-go
wireguardPort: 1
mtu: 9000
keepAliveWg: 0
heartBeatInterval: 0.2
repairInterval: 3600
advertiseRoutes: true
advertiseDefaults: on
acceptDefaults: true
advertise: [2001:db8:1::/48, 2001:db8:2::/48]
importRoutes: ["2001:db8::/32"]
exportRoutes: "!2001:db8:2::/48"
weight: 255
shards: 8
exitProbe: "[2001:db8::99]:443"
dnsAddress: ["::1", 127.0.0.53, "fd00::53"]
dnsPort: 53
dnsResolved: false
dnsZone: .Mesh.Internal.
dnsUpstream: [192.0.2.53, "[::1]:5335"]
deviceDns: 127.0.0.1
publicDns: 192.0.2.53
remoteDevices: false
answerAdmins: true
socksPort: 1055
socksUsers: [0, 1000]
localForward: 5432:db:5432
publish: [22, "80:8080"]
proxy: http://proxy.example:3128
connectionLog: false
containerDns: true
hostsFile: /etc/hosts
meshes:
  office:
    advertiseRoutes: false
    importRoutes: ["!2001:db8:3::/48"]
preUp: /bin/true
postUp: ["/usr/sbin/ip link show %i", "/bin/sh -c 'echo $SMEG_MESH | logger'"]
preDown: "/bin/true 'two words'"
postDown: [/bin/true]
hookTimeout: 3
metricsListen: "[::1]:9478"
notify: {url: "https://hooks.example.org/topic", as: json, watch: [nas, "tag:db"], ignore: laptop, after: 5m,
  direct: true}
logLevel: debug
logFormat: json
"""
WRONG = {
    "stateDir": "relative",
    "runtimeDir": "/" + "r" * 100,
    "controlGroup": "no group",
    "name": "-no-",
    "role": "boss",
    "metered": "maybe",
    "tokenFile": "token",
    "publicEndpoint": "10.0.0.300",
    "ipDiscovery": "public",
    "portMapping": "upnp",
    "gossipPort": "65536",
    "gossipAddress": "localhost",
    "backend": "magic",
    "wireguardProgram": "./here",
    "wireguardPort": "0",
    "mtu": "1279",
    "ipv4Address": "fd00::5",
    "forwarding": "true",
    "packetFilter": "open",
    "presharedKeys": "ml-kem",
    "keepAliveWg": "-1",
    "heartBeatInterval": "0.1",
    "suspectAfter": "0.9",
    "restartGrace": "3601",
    "hideAfter": "0",
    "repairInterval": ".inf",
    "advertiseRoutes": "1",
    "advertiseDefaults": "perhaps",
    "acceptDefaults": "maybe",
    "advertise": "2001:db8::1/48",
    "importRoutes": "everything",
    "exportRoutes": "!2001:db8::",
    "weight": "0",
    "shards": "6",
    "exitProbe": "192.0.2.1:80",
    "share": "0.0.0.0/0",
    "exitOffer": "maybe",
    "exitUse": "-no-",
    "exitOrDirect": "2",
    "exitLocalNames": "2",
    "exitExcept": "203.0.113.5/24",
    "alias": "-no-",
    "services": "http",
    "dnsAddress": "2001:db8::1",
    "dnsPort": "65536",
    "dnsResolved": "1",
    "dnsZone": "home.local",
    "dnsUpstream": "dns.example.org",
    "deviceDns": "pi.hole",
    "publicDns": "dns.example",
    "remoteDevices": "admins",
    "answerAdmins": "some",
    "socksPort": "0",
    "socksUsers": "root",
    "localForward": "db:5432",
    "publish": "53/udp",
    "proxy": "socks5://proxy.example",
    "connectionLog": "7d",
    "containerDns": "docker0",
    "acceptNames": "work.smeg",
    "hostsFile": "hosts",
    "preUp": "true",
    "postUp": "/bin/true | /bin/cat",
    "preDown": '"/bin/true \'open"',
    "postDown": "[/bin/true, /bin/true]",
    "hookTimeout": "0",
    "metricsListen": "localhost:9478",
    "notify": "ntfy.example.org/topic",
    "logLevel": "loud",
    "logFormat": "xml",
}
