# Runs a campaign as an indexed Job: eight pods, and each runs an eighth of the campaign.
#
#   kubectl apply -f kubernetes.yml
#   until kubectl get job campaign -o 'jsonpath={.status.conditions[?(@.status=="True")].type}' |
#       grep -qwE 'Complete|Failed'; do sleep 30; done
#   ordeal runs merge /campaign/shard-*      # on a machine that mounts the volume
#   ordeal runs --campaign node
#
# For a hunt, set WORK to `hunt --system etcd --passes 1`. After the merge, that command with `--for 0s` sums it up.
#
# If a shard finds a violation, the others continue, and the Job ends as Failed. `kubectl wait` would
# miss that, because it waits for one condition, and by default for 30 s.
#
# IMAGE is the one of `.ci/Containerfile`, or any with `ordeal`, `ordeal-node`, openssh-server, openssh-client,
# iproute2, iptables and procps. All pods must be able to write to the volume `campaign`. The lab creates network
# namespaces, so the pods are privileged. To avoid that, run on other hosts with `--on inventory.yaml`.
apiVersion: batch/v1
kind: Job
metadata:
  name: campaign
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  # Exit codes 1, 2 and 64 are final results. Retry only when the harness itself failed (3).
  # A new pod continues where the lost one stopped.
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget}]
      - action: FailIndex
        onExitCodes: {operator: In, values: [1, 2, 64]}
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: shard
          image: IMAGE
          securityContext: {privileged: true}
          env:
            - {name: WORK, value: run --matrix campaigns/node --seed 1 --resume}
          command: [sh, -c]
          # A pod that is deleted heals its faults, and then ends with a code that is not final, so that a new one goes on.
          args:
            - |
              ordeal $WORK --shard $((JOB_COMPLETION_INDEX + 1))/8 --store /campaign/shard-$JOB_COMPLETION_INDEX &
              trap 'kill $!; wait; exit 143' TERM
              wait $!
          volumeMounts:
            - {name: campaign, mountPath: /campaign}
      volumes:
        - name: campaign
          persistentVolumeClaim: {claimName: campaign}
