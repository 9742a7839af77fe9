# Installs what `leasehold init` has written on Debian machines (docs/automation.md). Keep this file beside the folder cluster and
# the package. Each machine must have the same name in the inventory as for init.
- name: Install Leasehold
  hosts: leasehold
  become: true
  gather_facts: false
  vars:
    files: "{{ playbook_dir }}/cluster/{{ inventory_hostname }}/etc"
  tasks:
    # When a service starts, the package gives these files to the group of that service.
    - name: Copy the files that the machine lacks
      ansible.builtin.copy:
        src: "{{ files }}/"
        dest: /etc/
        mode: "0640"
        force: false

    # No mode here: each file must keep the mode and the group that the package gave it.
    - name: Copy renewed certificates and keys
      ansible.builtin.copy:
        src: "{{ files }}/leasehold/{{ item }}"
        dest: /etc/leasehold/
      loop: [cluster-tls, feed-tls]
      when: (files ~ '/leasehold/' ~ item) is directory

    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ query('fileglob', playbook_dir ~ '/leasehold_*_amd64.deb') | first }}"
        dest: /var/cache/leasehold.deb
        mode: "0644"

    # Only once: an upgrade would restart all nodes together.
    - name: Install the package, which starts the node or the agent
      ansible.builtin.command:
        cmd: apt-get install -y /var/cache/leasehold.deb
        creates: /usr/bin/leasehold
