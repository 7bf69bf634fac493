package io.mirrorctl.nbd;

/**
 * A device that can report the free space and the certificate status of the host that runs a disk
 * server. NBD carries the report as text and does not interpret it.
 */
public interface DiskServerHealthSource {
  /** Returns the latest report without blocking, or an empty string if no report is available. */
  String hostReport();
}
