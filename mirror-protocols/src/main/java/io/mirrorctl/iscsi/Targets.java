package io.mirrorctl.iscsi;

import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.util.List;
import java.util.Optional;

/**
 * What the portals of a node offer, and to which initiators.
 *
 * <p>Threading: safe from any thread; asked at every login, so changes count for those that follow.
 */
public interface Targets {

  /** What an initiator may log in to; it hears of nothing else. */
  List<Offer> offersFor(String initiator);

  /**
   * Whether an initiator may log in to a target that is not offered here at the moment: it should
   * try again, or at another portal.
   */
  default boolean isAway(String target, String initiator) {
    return false;
  }

  /** Why no initiator can log in at the moment, not even for discovery; it should try again. */
  default Optional<String> outage() {
    return Optional.empty();
  }

  /**
   * A target for one initiator.
   *
   * @param group tag of the portal group by which the initiator has come
   * @param portals where it can be reached, on all nodes that serve it
   * @param chap how both sides authenticate; empty if the name is enough
   */
  record Offer(String target, int group, List<PortalAddress> portals, Optional<Chap> chap) {}

  /**
   * One place of a target.
   *
   * @param address as discovery reports it: {@code host:port}, {@code [ipv6]:port}; a host that is
   *     left out is the one that the initiator has reached
   * @param group target portal group tag, 1 or more
   */
  record PortalAddress(String address, int group) {}

  /**
   * Names and secrets.
   *
   * @param initiator what the initiator has to prove
   * @param target what we prove if it asks
   */
  record Chap(Credentials initiator, Optional<Credentials> target) {}

  /** A name and its secret, of 12 bytes or more in UTF-8. */
  record Credentials(String user, String secret) {
    @Override
    public String toString() {
      return user;
    }
  }

  /** Why a target cannot be used now, though it exists and is allowed. */
  final class Unavailable extends Exception {
    private static final long serialVersionUID = 1L;

    public Unavailable(String message) {
      super(message);
    }
  }

  /**
   * Lets an initiator port in that has logged in to an offered target.
   *
   * @param group by which portal group
   * @param end ends the session as if its connection were lost, when the initiator is not to be
   *     served any longer; does not wait
   */
  Nexus connect(String target, InitiatorPort initiator, int group, Runnable end) throws Unavailable;

  /**
   * A login was refused; reported because operators may have forgotten to allow it.
   *
   * @param initiator the name it gave
   * @param peer the address that it came from
   * @param why without the name
   */
  default void refused(String initiator, String peer, String why) {}

  /**
   * A session has ended, and not by a logout; reported for operators.
   *
   * @param why as in "the connection was reset"
   */
  default void lost(String target, InitiatorPort initiator, String why) {}
}
