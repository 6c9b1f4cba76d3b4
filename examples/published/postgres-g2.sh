# Serializable transactions miss a conflict on a row that other transactions have inserted and updated meanwhile.
affected=conda:postgresql=12.3 fixed=conda:postgresql=13.2
system=(--system postgres --workload append)
aimed=(--faults none --keys 3+ --rate 3000 --time 40s)
shows_bug() { violates isolation G2-item; }
