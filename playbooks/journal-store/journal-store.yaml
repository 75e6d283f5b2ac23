name: journal-store
about: A small key-value server for one node, whose code has assertions from Antithesis' Python SDK.

parameters:
  bug: "off"                    # `double-count`: after a restart, it counts replaced values as in use
  port: 8000

install:
  packages: {python3: /usr/bin/python3}
  sources:
    antithesis: [{pypi: antithesis==0.4.0}]
  upload:
    - {from: ./journal-store.py, to: /var/lib/ordeal/bin/journal-store.py}

data: [/var/lib/ordeal/journal-store]

daemon:
  argv:
    - /usr/bin/python3
    - /var/lib/ordeal/bin/journal-store.py
    - "{{ node.address }}"
    - "{{ port }}"
    - /var/lib/ordeal/journal-store/journal
    - "{{ bug }}"
  env: {PYTHONPATH: "{{ sources.antithesis }}/lib"}
  log: /var/log/ordeal-journal-store.log

ready: {http: {path: /}, answer: status == 200}

client:
  http: {address: "http://{{ node.address }}:{{ port }}"}
  timeout: 2s
  outcome:
    - {info: true, error: status}

operations:
  read:
    request: {path: "/{{ key | urlencode }}"}
    harmless: true
    outcome:
      - {ok: status == 200, value: json}
  write:
    request: {method: PUT, path: "/{{ key | urlencode }}", body: "{{ value | tojson }}"}
    outcome:
      - {ok: status == 200}
