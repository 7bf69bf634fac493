package io.mirrorctl.nbd;

/**
 * A device that can report on the free space and certificates of a disk server's host. NBD carries
 * the report as text without interpreting it.
 */
public interface DiskServerHealthSource {
  /** Returns the latest report without blocking, or an empty string if there is none. */
  String hostReport();
}
