extends: etcd
name: etcd-tls
about: etcd with TLS for its clients, which need a certificate.

tls: {folder: /var/lib/ordeal/tls}

daemon:
  argv:                         # of two flags with the same name, etcd uses the last
    - ...
    - --listen-client-urls=https://{{ node.address }}:{{ client_port }}
    - --advertise-client-urls=https://{{ node.address }}:{{ client_port }}
    - --client-cert-auth
    - --trusted-ca-file=/var/lib/ordeal/tls/authority.pem
    - --cert-file=/var/lib/ordeal/tls/node.pem
    - --key-file=/var/lib/ordeal/tls/node.key

backup:
  save:
    - ...
    - --cacert=/var/lib/ordeal/tls/authority.pem
    - --cert=/var/lib/ordeal/tls/node.pem
    - --key=/var/lib/ordeal/tls/node.key

client:
  http: {address: "https://{{ node.address }}:{{ client_port }}"}

operations: {watch.watch: null}  # the program for watches has no TLS
