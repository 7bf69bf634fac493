/**
 * Tests with real processes, clients and peers, and their shared fixtures: external programs,
 * nodes, loop devices, faulty disks, mounts, and the Linux kernel as a reference implementation.
 */
package io.mirrorctl.it;
