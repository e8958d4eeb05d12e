# A node, and smeg-api for who starts it. It needs the capability NET_ADMIN and, where the kernel has no WireGuard, the
# device /dev/net/tun; see docs/guides/docker.md. BASE is any Debian 12 whose python3 is 3.14, with venv.
ARG BASE=python:3.14-slim-bookworm
ARG GO=golang:1.27-bookworm
# A version of wireguard-go to use instead of the locked version.
ARG WIREGUARD=

FROM ${BASE} AS build
WORKDIR /source
ENV PIP_NO_CACHE_DIR=1 PIP_DISABLE_PIP_VERSION_CHECK=1
COPY smeg/edges/packaging/locks /locks
RUN python3 -m venv /opt/smegmesh \
 && /opt/smegmesh/bin/pip install --require-hashes --only-binary=:all: -r /locks/build-requirements.txt --target /tools \
 && /opt/smegmesh/bin/pip install --require-hashes --only-binary=:all: -r /locks/requirements.txt
COPY . .
RUN PYTHONPATH=/tools /opt/smegmesh/bin/pip install --no-index --no-build-isolation '.[api,sso]'

# Debian 12's wireguard-go carries a fifth of what a newer one does.
FROM ${GO} AS wireguard
ARG WIREGUARD
WORKDIR /netstack
COPY smeg/edges/netstack/go ./
# smeg-netstack comes first: with a changed go.mod, the daemon would report it as outdated.
RUN sh patched-go.sh build -o /smeg-netstack . \
 && if [ -n "${WIREGUARD}" ]; then go get "golang.zx2c4.com/wireguard@${WIREGUARD}"; fi \
 && sh patched-go.sh build -o /wireguard golang.zx2c4.com/wireguard

FROM ${BASE}
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    iproute2 iptables iputils-ping nftables wireguard-tools \
 && rm -rf /var/lib/apt/lists/*
COPY --from=build /opt/smegmesh /opt/smegmesh
COPY --from=wireguard /wireguard /usr/local/bin/wireguard-go
COPY --from=wireguard /smeg-netstack /opt/smegmesh/bin/
COPY docs/examples/node.yaml /etc/smegmesh/node.yaml
ENV PATH=/opt/smegmesh/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# Keys and state: who loses this folder is a new node. A new volume takes the folder's mode over.
RUN install --directory --mode=0700 /var/lib/smegmesh
VOLUME /var/lib/smegmesh
EXPOSE 51800/tcp 51800/udp 51820/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s CMD ["smeg-cli", "status"]
# The container ends with its first process, so nobody could remove the interfaces later.
STOPSIGNAL SIGINT
ENTRYPOINT ["smeg-node"]
CMD ["--config", "/etc/smegmesh/node.yaml"]
