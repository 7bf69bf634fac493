package io.mirrorctl.scsi;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.Lun;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import java.util.Collections;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Units that initiators reach by one name.
 *
 * <p>Threading: safe from any thread; units come and go while initiators are connected.
 */
public final class ScsiTarget {
  /** As what a session holds ends with the head, and there is no other. */
  private static final long ONLY_HEAD = 0;

  private final String name;
  private final long head;
  private final AtomicLong sessions = new AtomicLong();
  private volatile SortedMap<Integer, LogicalUnit> units = Collections.emptySortedMap();

  /**
   * @param name such as {@code iqn.2026-01.org.example:disks}
   */
  public ScsiTarget(String name) {
    this(name, ONLY_HEAD);
  }

  /**
   * The same at one of several heads.
   *
   * @param head its incarnation, as in {@link NexusSession}
   */
  public ScsiTarget(String name, long head) {
    this.name = name;
    this.head = head;
  }

  public String name() {
    return name;
  }

  /** Shows a unit to all initiators, instead of the one that had this number. */
  public synchronized void map(int lun, LogicalUnit unit) {
    checkArgument(lun >= 0 && lun <= Lun.HIGHEST, "LUN %s", lun);
    var next = new TreeMap<>(units);
    next.put(lun, unit);
    show(next);
  }

  /** Takes a unit away; commands that have begun go on. */
  public synchronized void unmap(int lun) {
    var next = new TreeMap<>(units);
    next.remove(lun);
    show(next);
  }

  private void show(SortedMap<Integer, LogicalUnit> next) {
    units = Collections.unmodifiableSortedMap(next);
    next.values().forEach(unit -> unit.tell(UnitAttentions.LUNS_CHANGED, this));
  }

  /** The units by their numbers, as they are now. */
  public SortedMap<Integer, LogicalUnit> units() {
    return units;
  }

  /**
   * Connects an initiator port.
   *
   * @param group portal group tag by which it comes: the relative identifier of our port
   */
  public Nexus connect(InitiatorPort initiator, int group) {
    var registrant = new Registrant(initiator, new TargetPort(name, group));
    return new TargetNexus(
        this, new NexusSession(registrant, head, sessions.incrementAndGet()), TargetNexus.Kind.OWN);
  }

  /**
   * Carries out commands for another head from now on.
   *
   * @param session of an initiator there
   * @param isKnown whether it has sent commands here before, by a guest that is gone
   */
  public Guest welcome(NexusSession session, boolean isKnown) {
    return new Guest(
        new TargetNexus(
            this, session, isKnown ? TargetNexus.Kind.KNOWN_GUEST : TargetNexus.Kind.GUEST));
  }
}
