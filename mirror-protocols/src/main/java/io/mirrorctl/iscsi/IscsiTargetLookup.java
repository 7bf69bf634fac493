package io.mirrorctl.iscsi;

import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.util.List;
import java.util.Optional;

/**
 * The directory of the targets that a node's portals offer, and of the initiators that may use
 * them.
 *
 * <p>Threading: safe to call from any thread. The directory is queried at every login, so changes
 * apply to subsequent logins.
 */
public interface IscsiTargetLookup {

  /**
   * Returns the targets to which an initiator may log in. No other targets are disclosed to that
   * initiator.
   */
  List<Offer> offersFor(String initiator);

  /**
   * Returns true if the initiator is allowed to use the target, but this node is not currently
   * serving that target. In that case, the initiator should retry later or at another portal.
   */
  default boolean isTemporarilyUnavailable(String target, String initiator) {
    return false;
  }

  /**
   * Returns the reason why no initiator can currently log in, not even for discovery. Initiators
   * should retry later.
   */
  default Optional<String> outage() {
    return Optional.empty();
  }

  /**
   * A target as it is offered to one initiator.
   *
   * @param group the tag of the portal group through which the initiator has connected
   * @param portals the addresses of the target on all nodes that serve it
   * @param chap how both sides authenticate; empty if the initiator's name is sufficient
   */
  record Offer(String target, int group, List<PortalAddress> portals, Optional<Chap> chap) {}

  /**
   * One address of a target.
   *
   * @param address the address as discovery reports it, {@code host:port} or {@code [ipv6]:port};
   *     an omitted host means the host to which the initiator has connected
   * @param group the target portal group tag, at least 1
   */
  record PortalAddress(String address, int group) {}

  /**
   * The CHAP credentials for both directions.
   *
   * @param initiator the credentials with which the initiator must authenticate
   * @param target the credentials with which the target authenticates if the initiator requests it
   */
  record Chap(Credentials initiator, Optional<Credentials> target) {}

  /** A user name and its secret, which is at least 12 bytes long in UTF-8. */
  record Credentials(String user, String secret) {
    @Override
    public String toString() {
      return user;
    }
  }

  /**
   * Signals that a target is currently unavailable, although the target exists and the initiator
   * has access to it.
   */
  final class UnavailableException extends Exception {
    private static final long serialVersionUID = 1L;

    public UnavailableException(String message) {
      super(message);
    }
  }

  /**
   * Admits an initiator port that has logged in to an offered target.
   *
   * @param group the portal group through which the initiator has connected
   * @param terminate a non-blocking callback to run when the initiator must no longer be served; it
   *     ends the session as if the connection had been lost
   */
  Nexus connect(String target, InitiatorPort initiator, int group, Runnable terminate)
      throws UnavailableException;

  /**
   * Reports a refused login to operators, who might have forgotten to grant the initiator access.
   *
   * @param initiator the name that the initiator gave
   * @param peer the address from which it connected
   * @param reason the reason, without the initiator's name
   */
  default void onLoginRefused(String initiator, String peer, String reason) {}

  /**
   * Reports to operators that a session has ended without a logout.
   *
   * @param reason the reason, such as "the connection was reset"
   */
  default void onSessionLost(String target, InitiatorPort initiator, String reason) {}
}
