package io.mirrorctl.iscsi;

import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Stub targets that are offered according to the initiator's name. No initiator gets further than
 * the login.
 */
final class TestTargets implements IscsiTargetLookup {
  static final String HOST = "iqn.1993-08.org.debian:01:host";
  static final String DISKS = "iqn.2026-01.com.example:disks";

  private final Map<String, List<Offer>> offers = new HashMap<>();

  /** The value that {@link #outage()} returns. */
  Optional<String> outage = Optional.empty();

  /** Offers a target on one portal. */
  static TestTargets offering(Optional<Chap> chap) {
    return new TestTargets().to(HOST, offer(DISKS, chap));
  }

  static Offer offer(String target, Optional<Chap> chap) {
    return new Offer(target, 7, List.of(new PortalAddress("10.0.0.7:3260", 1)), chap);
  }

  TestTargets to(String initiator, Offer... all) {
    offers.put(initiator, List.of(all));
    return this;
  }

  /** The name of a target that other nodes currently serve. */
  static final String UNAVAILABLE = "iqn.2026-01.com.example:away";

  @Override
  public boolean isTemporarilyUnavailable(String target, String initiator) {
    return target.equals(UNAVAILABLE) && initiator.equals(HOST);
  }

  @Override
  public Optional<String> outage() {
    return outage;
  }

  @Override
  public List<Offer> offersFor(String initiator) {
    return offers.getOrDefault(initiator, List.of());
  }

  @Override
  public Nexus connect(String target, InitiatorPort initiator, int group, Runnable disconnect)
      throws UnavailableException {
    throw new UnavailableException("the login ends here");
  }
}
