# What the packages have in them; deploy/package/build fills in the variables. STAGE has what was made for this build.
name: leasehold
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
maintainer: ${MAINTAINER}
description: |-
  Highly available DHCPv6 and DHCPv4 leasequery
  Keeps the leases of DHCP servers in a cluster of nodes, and answers the
  leasequeries of relays (RFC 5007, 5460 and 7653; RFC 4388, 6148 and 6926)
  from any node that is alive.
homepage: https://github.com/leasehold/leasehold
license: Apache-2.0
umask: 0o022
overrides: # the units reload with /bin/kill
  deb: { depends: [systemd, procps], recommends: [logrotate] }
  rpm: { depends: [systemd, /usr/bin/kill], recommends: [logrotate] }

contents:
  - { src: "${STAGE}/leasehold", dst: /usr/bin/leasehold, expand: true, file_info: { mode: 0755 } }
  - { src: deploy/systemd/leasehold.service, dst: /usr/lib/systemd/system/leasehold.service, file_info: &file { mode: 0644 } }
  - { src: deploy/systemd/leasehold-feed.service, dst: /usr/lib/systemd/system/leasehold-feed.service, file_info: *file }
  - { src: deploy/systemd/leasehold-time-sync.target, dst: /usr/lib/systemd/system/leasehold-time-sync.target, file_info: *file }
  - { src: deploy/systemd/leasehold-backup.service, dst: /usr/lib/systemd/system/leasehold-backup.service, file_info: *file }
  - { src: deploy/systemd/leasehold-backup.timer, dst: /usr/lib/systemd/system/leasehold-backup.timer, file_info: *file }
  - { src: deploy/systemd/leasehold-ui.service, dst: /usr/lib/systemd/system/leasehold-ui.service, file_info: *file }
  - { src: deploy/systemd/leasehold-archive.service, dst: /usr/lib/systemd/system/leasehold-archive.service, file_info: *file }
  - { src: deploy/systemd/leasehold-routes.service, dst: /usr/lib/systemd/system/leasehold-routes.service, file_info: *file }
  - { src: deploy/package/feed-group.conf, dst: /usr/lib/systemd/system/leasehold-feed.service.d/group.conf, file_info: *file }
  - { src: deploy/package/feed-kea.conf, dst: /usr/lib/systemd/system/leasehold-feed.service.d/kea.conf, file_info: *file, packager: rpm }
  - { src: deploy/package/sysusers.conf, dst: /usr/lib/sysusers.d/leasehold.conf, file_info: *file }
  - { src: deploy/package/logrotate, dst: /etc/logrotate.d/leasehold, type: config|noreplace, file_info: *file }
  # Not a configuration file to dpkg and rpm: dpkg would ask what to do about one that was there before the package, as on a node that was
  # set up by hand. The script copies it to where there is none.
  - { src: deploy/package/leasehold.yaml, dst: /usr/share/leasehold/leasehold.yaml, file_info: *file }
  - { src: deploy/prometheus/alerts.yml, dst: /usr/share/leasehold/alerts.yml, file_info: *file }
  - { src: deploy/grafana/leasehold.json, dst: /usr/share/leasehold/dashboard.json, file_info: *file }
  - { src: "${STAGE}/man/*.1.gz", dst: /usr/share/man/man1/, expand: true, file_info: *file }
  - { src: "${STAGE}/bash", dst: /usr/share/bash-completion/completions/leasehold, expand: true, file_info: *file }
  - { src: "${STAGE}/fish", dst: /usr/share/fish/vendor_completions.d/leasehold.fish, expand: true, file_info: *file }
  - { src: "${STAGE}/zsh", dst: /usr/share/zsh/vendor-completions/_leasehold, expand: true, file_info: *file, packager: deb }
  - { src: "${STAGE}/zsh", dst: /usr/share/zsh/site-functions/_leasehold, expand: true, file_info: *file, packager: rpm }
  - { src: "${STAGE}/licences", dst: /usr/share/doc/leasehold/copyright, expand: true, file_info: *file, packager: deb }
  - { src: "${STAGE}/licences", dst: /usr/share/licenses/leasehold/LICENSE, expand: true, file_info: *file, packager: rpm }
  - { src: "${STAGE}/changelog.gz", dst: /usr/share/doc/leasehold/changelog.gz, expand: true, file_info: *file, packager: deb }
  - { src: "${STAGE}/NEWS.gz", dst: /usr/share/doc/leasehold/NEWS.gz, expand: true, file_info: *file, packager: deb }
  - { src: "${STAGE}/manual", dst: /usr/share/doc/leasehold, type: tree, expand: true }
  # Or rpm leaves these folders behind.
  - { dst: /usr/share/leasehold, type: dir }
  - { dst: /usr/share/licenses/leasehold, type: dir, packager: rpm }
  - { dst: /usr/lib/systemd/system/leasehold-feed.service.d, type: dir }

scripts:
  postinstall: deploy/package/installed
  preremove: deploy/package/removing
  postremove: deploy/package/removed

rpm:
  buildhost: localhost # or the packages of two machines differ
