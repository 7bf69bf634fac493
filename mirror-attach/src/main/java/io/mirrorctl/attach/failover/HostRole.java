package io.mirrorctl.attach.failover;

import io.mirrorctl.nbd.failover.FailoverHost;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import java.io.IOException;
import java.util.Optional;

/** What a {@link FailoverCandidate} does with an array that it holds. */
interface HostRole extends FailoverHost {
  /** Continues from the state of the previous supervisor, before the lease calls this object. */
  default void restore(Checkpoint checkpoint) throws IOException {}

  /** Returns the service address if this host has it, as far as this object knows. */
  default Optional<ServiceAddress> activeAddress() {
    return Optional.empty();
  }

  /** Sets whether an operator has suspended takeovers, which also suspends the health command. */
  default void setPaused(boolean now) {}

  /** Returns whether the lease has ended for good, which it can do without a request. */
  default boolean hasLeft() {
    return false;
  }
}
