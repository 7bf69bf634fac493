package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.core.block.Submissions;
import java.util.Optional;

/**
 * How a node's requests go to local disks; the names are the keys of its JSON.
 *
 * @param by {@code aio} or {@code threads}
 * @param reason why not by Linux AIO, which takes less processor time
 */
@JsonInclude(JsonInclude.Include.NON_ABSENT)
public record DiskIoReport(String by, Optional<String> reason) {
  public static DiskIoReport ofProcess() {
    Optional<String> refusal = Submissions.refusal();
    return new DiskIoReport(refusal.isPresent() ? "threads" : "aio", refusal);
  }

  /** For people; empty in the ordinary case. */
  public Optional<String> notice() {
    return reason.map("disk I/O by threads, as Linux AIO is refused: "::concat);
  }
}
