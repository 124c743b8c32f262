"""Runs scenarios on a cluster, records their outcomes on Kubernetes, and compares those on Balsa with the record."""
