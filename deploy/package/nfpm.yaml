# Defines the .deb and .rpm packages. scripts/dist prepares nfpm's working directory and sets the
# variables.
name: holdfast
arch: ${DIST_ARCH}
platform: linux
version: ${DIST_VERSION}
version_schema: none
release: "1"
section: net
priority: optional
maintainer: Holdfast authors <holdfast@localhost>
description: |
  S3-compatible object store for on-premises clusters.
  Clients may bring their own key with each request (SSE-C). Objects are
  erasure-coded over the drives of several machines.
license: Apache-2.0
contents:
  - {src: holdfast, dst: /usr/bin/holdfast, file_info: {mode: 0755}}
  - {src: holdfast.service, dst: /usr/lib/systemd/system/holdfast.service, file_info: {mode: 0644}}
  - {src: 00-holdfast.conf, dst: /usr/lib/sysctl.d/00-holdfast.conf, file_info: {mode: 0644}}
  - {src: holdfast.yaml, dst: /etc/holdfast/holdfast.yaml, type: config|noreplace, file_info: {mode: 0644}}
  - {src: alerts.yaml, dst: /usr/share/holdfast/alerts.yaml, file_info: {mode: 0644}}
  - {src: dashboard.json, dst: /usr/share/holdfast/dashboard.json, file_info: {mode: 0644}}
  - {src: man/*.1.gz, dst: /usr/share/man/man1/, file_info: {mode: 0644}}
  - {src: completions/holdfast.bash, dst: /usr/share/bash-completion/completions/holdfast, file_info: {mode: 0644}}
  - {src: completions/holdfast.fish, dst: /usr/share/fish/vendor_completions.d/holdfast.fish, file_info: {mode: 0644}}
  - {src: completions/_holdfast, dst: /usr/share/zsh/vendor-completions/_holdfast, file_info: {mode: 0644}, packager: deb}
  - {src: completions/_holdfast, dst: /usr/share/zsh/site-functions/_holdfast, file_info: {mode: 0644}, packager: rpm}
  - {src: LICENSE, dst: /usr/share/doc/holdfast/copyright, file_info: {mode: 0644}}
  - {src: LICENSES-OF-LIBRARIES, dst: /usr/share/doc/holdfast/LICENSES-OF-LIBRARIES, file_info: {mode: 0644}}
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
overrides:
  deb:
    depends: [passwd, libc-bin]
    recommends: [ca-certificates]
  rpm:
    depends: [/usr/sbin/useradd, /usr/bin/getent] # package names differ on SUSE
    recommends: [ca-certificates]
rpm:
  group: System Environment/Daemons
  buildhost: holdfast
  compression: gzip
deb:
  compression: gzip
