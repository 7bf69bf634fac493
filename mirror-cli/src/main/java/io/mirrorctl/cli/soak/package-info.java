/**
 * The soak test: a cluster of processes under load and injected faults, and a ledger of every block
 * that was written to it.
 */
package io.mirrorctl.cli.soak;
