package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.core.block.AioEngine;
import java.util.Optional;

/**
 * A report of how a node submits requests to local disks. The component names are the JSON keys.
 *
 * @param by {@code aio} or {@code threads}
 * @param reason the reason why the node uses threads instead of Linux AIO; AIO would need less CPU
 *     time
 */
@JsonInclude(JsonInclude.Include.NON_ABSENT)
public record DiskIoMethodStatus(String by, Optional<String> reason) {
  public static DiskIoMethodStatus ofProcess() {
    Optional<String> refusal = AioEngine.unavailableReason();
    return new DiskIoMethodStatus(refusal.isPresent() ? "threads" : "aio", refusal);
  }

  /** Returns a human-readable notice if Linux AIO is unavailable, and empty otherwise. */
  public Optional<String> notice() {
    return reason.map("disk I/O uses threads because Linux AIO is unavailable: "::concat);
  }
}
