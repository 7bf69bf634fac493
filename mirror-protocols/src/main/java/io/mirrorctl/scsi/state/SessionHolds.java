package io.mirrorctl.scsi.state;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableSet;
import java.util.Optional;
import java.util.function.LongPredicate;
import java.util.stream.Stream;

/**
 * What ends with a session, a reset or a head.
 *
 * @param reserved the session that has the unit by RESERVE(6)
 * @param preventing the sessions that keep the medium in
 * @param ejected the session that took the medium out, if it is out
 */
public record SessionHolds(
    Optional<NexusSession> reserved,
    ImmutableSet<NexusSession> preventing,
    Optional<NexusSession> ejected) {
  public static final SessionHolds NONE =
      new SessionHolds(Optional.empty(), ImmutableSet.of(), Optional.empty());

  /** What is left when a session has ended; an ejected medium stays out. */
  SessionHolds without(NexusSession session) {
    return new SessionHolds(
        reserved.filter(one -> !one.equals(session)),
        preventing.stream().filter(one -> !one.equals(session)).collect(toImmutableSet()),
        ejected);
  }

  /** What is left when heads are gone, by their incarnations; the medium is back then. */
  SessionHolds withoutHeads(LongPredicate gone) {
    return new SessionHolds(
        reserved.filter(one -> !gone.test(one.head())),
        preventing.stream().filter(one -> !gone.test(one.head())).collect(toImmutableSet()),
        ejected.filter(one -> !gone.test(one.head())));
  }

  public SessionHolds reservedBy(Optional<NexusSession> session) {
    return new SessionHolds(session, preventing, ejected);
  }

  public SessionHolds ejectedBy(Optional<NexusSession> session) {
    return new SessionHolds(reserved, preventing, session);
  }

  public SessionHolds preventedBy(NexusSession session, boolean prevented) {
    var others = preventing.stream().filter(one -> !one.equals(session));
    return new SessionHolds(
        reserved,
        Stream.concat(others, prevented ? Stream.of(session) : Stream.empty())
            .collect(toImmutableSet()),
        ejected);
  }
}
