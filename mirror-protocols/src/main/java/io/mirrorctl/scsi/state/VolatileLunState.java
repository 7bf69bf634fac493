package io.mirrorctl.scsi.state;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableSet;
import java.util.Optional;
import java.util.function.LongPredicate;
import java.util.stream.Stream;

/**
 * The non-persistent state that sessions have set on a unit. The state records which sessions have
 * reserved the unit with RESERVE(6), prevented medium removal, or ejected the medium. A reset
 * releases this state, except that an ejected medium stays ejected. A session that ends loses its
 * reservation and no longer prevents medium removal. When a head leaves the cluster or dies, all
 * state that its sessions have set is released.
 *
 * @param reserved the session that has reserved the unit with RESERVE(6)
 * @param preventing the sessions that prevent medium removal
 * @param ejected the session that ejected the medium, if the medium is ejected
 */
public record VolatileLunState(
    Optional<NexusSession> reserved,
    ImmutableSet<NexusSession> preventing,
    Optional<NexusSession> ejected) {
  public static final VolatileLunState NONE =
      new VolatileLunState(Optional.empty(), ImmutableSet.of(), Optional.empty());

  /** Returns the state that remains after a session has ended. An ejected medium stays ejected. */
  VolatileLunState without(NexusSession session) {
    return new VolatileLunState(
        reserved.filter(one -> !one.equals(session)),
        preventing.stream().filter(one -> !one.equals(session)).collect(toImmutableSet()),
        ejected);
  }

  /**
   * Returns a copy without the session state of heads that have left the cluster. The predicate
   * receives a head's incarnation and returns whether that head has departed. If the medium was
   * ejected through a departed head, the medium is loaded again.
   */
  VolatileLunState withoutHeads(LongPredicate departed) {
    return new VolatileLunState(
        reserved.filter(one -> !departed.test(one.head())),
        preventing.stream().filter(one -> !departed.test(one.head())).collect(toImmutableSet()),
        ejected.filter(one -> !departed.test(one.head())));
  }

  public VolatileLunState withReservedBy(Optional<NexusSession> session) {
    return new VolatileLunState(session, preventing, ejected);
  }

  public VolatileLunState withEjectedBy(Optional<NexusSession> session) {
    return new VolatileLunState(reserved, preventing, session);
  }

  public VolatileLunState withRemovalPrevented(NexusSession session, boolean prevented) {
    var others = preventing.stream().filter(one -> !one.equals(session));
    return new VolatileLunState(
        reserved,
        Stream.concat(others, prevented ? Stream.of(session) : Stream.empty())
            .collect(toImmutableSet()),
        ejected);
  }
}
