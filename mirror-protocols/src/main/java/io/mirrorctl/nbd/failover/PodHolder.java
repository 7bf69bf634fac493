package io.mirrorctl.nbd.failover;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.util.Optional;

/**
 * The host that holds a volume for Kubernetes pods, or has lost it while they still used it.
 *
 * @param renewals a counter that changes with every renewal of the lease
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record PodHolder(String host, State state, long renewals) {
  /** The state of the host's lease. */
  public enum State {
    HELD,
    /** The host has not renewed its lease in time, so another one can acquire it. */
    SILENT,
    /** The host has released the volume because it is shutting down. */
    SHUT_DOWN
  }

  /** Returns empty if the array is not used for pods, or if its last host has unstaged it. */
  public static Optional<PodHolder> of(FailoverView view) {
    FailoverRecord record = view.record();
    if (!record.servesPods()) {
      return Optional.empty();
    }
    State state = view.holderSilent() ? State.SILENT : State.HELD;
    return record
        .holder()
        .map(holder -> new PodHolder(holder.host(), state, record.renewals()))
        .or(() ->
            record
                .vacancy()
                .flatMap(vacancy -> record.candidate(vacancy.from()))
                .filter(last -> last.state() == FailoverRecord.State.OFFLINE)
                .map(last -> new PodHolder(last.host(), State.SHUT_DOWN, record.renewals())));
  }
}
