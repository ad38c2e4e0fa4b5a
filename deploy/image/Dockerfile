# One image for every service of Curve; the command says which. Needs no privilege to be built:
#   buildah build --isolation chroot -f deploy/image/Dockerfile -t curve:0.7.0 .
# With --platform linux/arm64 on x86-64, or the reverse, the first stage cross-compiles. Only the
# second stage then runs programs of the target, for which the builder needs qemu-user.
# Debian 12's buildah compiles under emulation unless it is also given
#   --build-arg BUILDPLATFORM=linux/amd64 --build-arg TARGETPLATFORM=linux/arm64
# Docker needs BuildKit, its default since version 23.
FROM --platform=$BUILDPLATFORM docker.io/library/debian:13-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends \
      build-essential cmake ninja-build pkg-config python3-dev python3-venv ca-certificates \
      liburing-dev libssl-dev && rm -rf /var/lib/apt/lists/*
ARG TARGETARCH
RUN case "$(dpkg --print-architecture) to $TARGETARCH" in \
      "amd64 to arm64") compiler=g++-aarch64-linux-gnu ;; \
      "arm64 to amd64") compiler=g++-x86-64-linux-gnu ;; \
      *) exit 0 ;; \
    esac && \
    apt-get update && apt-get install -y --no-install-recommends $compiler && \
    rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY tools/fetch-ganesha tools/lib.sh tools/
RUN tools/fetch-ganesha current /opt/ganesha $TARGETARCH
COPY pyproject.toml CMakeLists.txt README.md ./
COPY cmake cmake
COPY native native
COPY tools/constraints.txt tools/cross.sh tools/
COPY tools/bench/suites tools/bench/suites
COPY deploy/helm/curve/files deploy/helm/curve/files
COPY curve_py curve_py
COPY metaserver metaserver
COPY chunkserver chunkserver
COPY node_agent node_agent
COPY csi_driver csi_driver
COPY kube_operator kube_operator
RUN if [ -z "$TARGETARCH" ] || [ "$TARGETARCH" = "$(dpkg --print-architecture)" ]; then \
      python3 -m venv /opt/curve && \
      /opt/curve/bin/pip install --no-cache-dir --constraint tools/constraints.txt '.[kubernetes]'; \
    else \
      bash -c 'source tools/cross.sh "$TARGETARCH"; cross_wheel; cross_install /opt/curve kubernetes' && \
      rm -rf build /root/.cache/pip; \
    fi

FROM --platform=$TARGETPLATFORM docker.io/library/debian:13-slim
# What the extension is linked with, the mount helper's programs, and the programs with which the
# agent forwards the ports of shares. Ganesha comes from the first stage, because its package would
# bring rpcbind, D-Bus and mount.nfs. It reads /etc/netconfig of libtirpc-common, and /etc/mtab,
# which containerd does not provide.
# The package nvme-cli generates a host identity, which nodes must not share.
# Workers read qcow2 images with QEMU's tools, and need the CA certificates for HTTPS.
# `curve-operator move-in` copies with rsync.
RUN apt-get update && apt-get install -y --no-install-recommends \
      python3 liburing2 libssl3t64 e2fsprogs xfsprogs util-linux mount cryptsetup-bin dmsetup \
      libtirpc-common netbase nftables conntrack iproute2 nvme-cli \
      qemu-utils libnbd0 ca-certificates rsync && \
    rm -rf /var/lib/apt/lists/* /etc/nvme/hostnqn /etc/nvme/hostid && \
    ln -sf /proc/self/mounts /etc/mtab && \
    groupadd --system --gid 7100 curve && \
    useradd --system --uid 7100 --gid 7100 --home-dir /var/lib/curve --create-home curve
COPY --from=build /opt/ganesha /opt/ganesha
COPY --from=build /opt/curve /opt/curve
ENV PATH=/opt/curve/bin:/opt/ganesha:$PATH PYTHONSAFEPATH=1 PYTHONDONTWRITEBYTECODE=1
# Fails the build if the two stages disagree about the architecture.
RUN python -c 'import curve_py._native.checksum' && ganesha.nfsd -v
# Metaservers, chunkservers and the CSI controller need no more; the node's DaemonSet is root.
USER 7100:7100
CMD ["curve", "--help"]
