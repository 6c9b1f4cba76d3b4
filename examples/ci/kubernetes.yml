# A night in eight shards. The image holds harness, the system under test and /nightly.toml. All pods share the volume, so a
# pod that replaces an evicted one resumes its shard. Give each night its own SEED, and afterwards run:
#   harness merge /data/shards-1000 --results /data/nights
# A night begins with what the merged nights have learned. The volume holds the nodes' own files, so publish only what
# copy-masked.sh copies.
apiVersion: batch/v1
kind: Job
metadata:
  name: harness-night
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  backoffLimitPerIndex: 3
  # A verdict or an unusable plan is final; another attempt would start the shard anew.
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget }]
      - action: FailIndex
        onExitCodes: { operator: In, values: [1, 2, 254, 255] }
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: harness
          image: registry.example.com/my-system-with-harness
          env:
            - { name: SEED, value: "1000" }
          command:
            - sh
            - -c
            - |
              mkdir -p "/data/shards-$SEED"
              ln /data/nights/moments.json "/data/shards-$SEED/" || true
              exec harness nightly /nightly.toml --shard "$JOB_COMPLETION_INDEX/8" --seed "$SEED" --results "/data/shards-$SEED"
          # For the namespaces and the FUSE device that system files and disk faults need.
          securityContext: { privileged: true }
          resources:
            requests: { cpu: "2", memory: 3Gi }
          volumeMounts:
            - { name: data, mountPath: /data }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: harness-nights }
