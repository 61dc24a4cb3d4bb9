# A node pool. The manager keeps it at this count, and replaces failed nodes.
kind: NodePool
name: prod/web
type: cpx22
locations: [fsn1]
count: 2
---
# Labels the pool's nodes, which are named prod-web-1, prod-web-2 and so on.
kind: Rule
name: web
cluster: prod
match: prod-web-
labels:
  tier: web
