# The .deb and the .rpm, for nfpm. The sources are relative to the directory that tools/package has staged.
name: curve
version: ${CURVE_VERSION}
arch: ${CURVE_ARCHITECTURE}
maintainer: The Curve project
section: admin
priority: optional
description: |-
  distributed block storage
  Curve replicates volumes over several hosts, and serves them as block devices
  and over NBD, NVMe/TCP and NFS. This package has all services and the command
  line. It starts nothing: set a host up with "curve init" or "curve join".

contents:
  - {src: root/usr, dst: /usr, type: tree}
  # `curve join` writes curve.conf, which stays when the package is removed.
  - {src: needrestart.conf, dst: /etc/needrestart/conf.d/curve-package.conf, type: config, packager: deb}
  - {src: CurvePlugin.pm, dst: /usr/share/perl5/PVE/Storage/Custom/CurvePlugin.pm, packager: deb}
  - {src: completion.zsh, dst: /usr/share/zsh/vendor-completions/_curve, packager: deb}
  - {src: completion.zsh, dst: /usr/share/zsh/site-functions/_curve, packager: rpm}

scripts:
  preremove: prerm
  postremove: postrm

deb:
  compression: zstd

rpm:
  compression: zstd
  buildhost: localhost
  scripts:
    # During %post, the files of the previous version are still in place.
    posttrans: postinst

overrides:
  deb:
    scripts:
      postinstall: postinst
    depends: [libc6 (>= 2.34), libgcc-s1, libstdc++6 (>= 11), ca-certificates, fdisk, iproute2, passwd]
    recommends: [udev, kmod, e2fsprogs, xfsprogs, qemu-utils, libnbd0, cryptsetup-bin, dmsetup, nftables, conntrack]
    suggests: [bash-completion, fio, nfs-ganesha-vfs, nvme-cli]
  rpm:
    depends: [glibc >= 2.34, libgcc, libstdc++ >= 11, ca-certificates, util-linux, iproute, shadow-utils,
              /bin/sh, coreutils, grep, sed]
    recommends: [systemd-udev, kmod, e2fsprogs, xfsprogs, qemu-img, libnbd, cryptsetup, device-mapper, nftables,
                 conntrack-tools]
    suggests: [bash-completion, fio, nfs-ganesha-vfs, nvme-cli]
