# A night in four shards, for Kubernetes 1.31 or later. The Job of a night is Complete only if the merged night is valid.
#
# The image holds harness, the system under test, `sh` and `flock`. All pods share the volume `harness-nights`.
#   kubectl create configmap harness-night --from-file=nightly.toml --from-file=system.toml
#   kubectl apply -f kubernetes.yml
#   kubectl create job --from=cronjob/harness-night at-once
#
# The page of the last night is /data/nights/latest/index.html. No later night needs the folders in /data/shards.
# The volume holds the nodes' own files, so publish only what copy-masked.sh copies.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: harness-night
spec:
  schedule: "17 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      completionMode: Indexed
      # One more than SHARDS. The last index merges, and starts when the first shard has ended.
      completions: 5
      parallelism: 4
      backoffLimitPerIndex: 3
      # A pod that never starts must not hold up the next night.
      activeDeadlineSeconds: 21600
      podFailurePolicy:
        rules:
          - action: Ignore
            onPodConditions: [{ type: DisruptionTarget }]
          # These answers of `merge` are final. 255 is retried, because a pod also gets that code if its machine restarts.
          - action: FailJob
            onExitCodes: { operator: In, values: [1, 2, 254] }
      template:
        spec:
          restartPolicy: Never
          # An evicted shard checks its runs in progress before it exits.
          terminationGracePeriodSeconds: 120
          containers:
            - name: harness
              # With a fixed tag, a pod that replaces another one tests the same build.
              image: registry.example.com/my-system-with-harness:1.0.0
              workingDir: /config
              env:
                - { name: SHARDS, value: "4" }
                - name: JOB_NAME
                  valueFrom: { fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/job-name']" } }
                - name: JOB_UID
                  valueFrom: { fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']" } }
              command:
                - sh
                - -ec
                - |
                  # The name of a Job can be used again, but its UID is random.
                  seed=$((0x${JOB_UID%%-*}))
                  night=/data/shards/$JOB_NAME-$seed
                  mkdir -p "$night"

                  run_shard() {
                    # Starts from what earlier nights have learned. This fails if there is none, or another shard was first.
                    ln /data/nights/moments.json "$night" 2>/dev/null || true
                    harness nightly nightly.toml --shard "$1/$SHARDS" --seed "$seed" --results "$night" &
                    # An interrupted shard must run again, even if it has found a violation.
                    trap 'kill $! || true; wait; exit 130' TERM
                    code=0
                    wait $! || code=$?
                    # Only the merged night has a verdict, so a shard succeeds unless it has crashed.
                    case $code in
                      0 | 1 | 2 | 254 | 255) touch "$night/$1.done" ;;
                      *) exit "$code" ;;
                    esac
                  }

                  merge_shards() {
                    trap 'exit 130' TERM
                    # After two hours, `merge` reports the shards that have not finished.
                    deadline=$(($(date +%s) + 7200))
                    for shard in $(seq "$SHARDS"); do
                      until [ -e "$night/$shard.done" ] || [ "$(date +%s)" -gt "$deadline" ]; do sleep 5; done
                    done
                    # Kubernetes may start two pods for one index.
                    flock /data/merge.lock harness merge "$night" --results /data/nights
                  }

                  if [ "$JOB_COMPLETION_INDEX" -lt "$SHARDS" ]; then run_shard $((JOB_COMPLETION_INDEX + 1)); else merge_shards; fi
              # For the namespaces and the FUSE device that system files and disk faults need.
              securityContext: { privileged: true }
              resources:
                requests: { cpu: "2", memory: 3Gi }
              volumeMounts:
                - { name: config, mountPath: /config }
                - { name: data, mountPath: /data }
          volumes:
            - name: config
              configMap: { name: harness-night }
            - name: data
              persistentVolumeClaim: { claimName: harness-nights }
