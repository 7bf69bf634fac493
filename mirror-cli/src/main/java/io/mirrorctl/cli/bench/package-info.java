/** Measures the overhead of mirroring on a host. */
package io.mirrorctl.cli.bench;
