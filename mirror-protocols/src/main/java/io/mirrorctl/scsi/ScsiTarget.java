package io.mirrorctl.scsi;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.LunNumberCodec;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import java.util.Collections;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A SCSI target: a set of logical units that initiators access under one name.
 *
 * <p>Threading: thread-safe; units can be added and removed while initiators are connected.
 */
public final class ScsiTarget {
  /**
   * The incarnation ID of the serving node (head) when only one node serves the target. A constant
   * ID is sufficient, because session state such as a RESERVE(6) reservation ends when the node
   * stops.
   */
  private static final long SINGLE_HEAD_INCARNATION = 0;

  private final String name;
  private final long headIncarnation;
  private final AtomicLong lastSessionNumber = new AtomicLong();
  private volatile SortedMap<Integer, LogicalUnit> units = Collections.emptySortedMap();

  /**
   * Creates a target with a single head.
   *
   * @param name the target's name, such as {@code iqn.2026-01.org.example:disks}
   */
  public ScsiTarget(String name) {
    this(name, SINGLE_HEAD_INCARNATION);
  }

  /**
   * Creates a target that several heads serve.
   *
   * @param headIncarnation the incarnation ID of this head, as in {@link NexusSession}
   */
  public ScsiTarget(String name, long headIncarnation) {
    this.name = name;
    this.headIncarnation = headIncarnation;
  }

  public String name() {
    return name;
  }

  /** Exports a unit to all initiators, replacing any unit with the same LUN. */
  public synchronized void map(int lun, LogicalUnit unit) {
    checkArgument(lun >= 0 && lun <= LunNumberCodec.MAX_LUN, "LUN %s", lun);
    var next = new TreeMap<>(units);
    next.put(lun, unit);
    publish(next);
  }

  /** Removes a unit. Commands that have already started continue. */
  public synchronized void unmap(int lun) {
    var next = new TreeMap<>(units);
    next.remove(lun);
    publish(next);
  }

  private void publish(SortedMap<Integer, LogicalUnit> next) {
    units = Collections.unmodifiableSortedMap(next);
    next.values().forEach(unit -> unit.raiseAttention(UnitAttentions.LUNS_CHANGED, this));
  }

  /** Returns the currently exported units, keyed by LUN. */
  public SortedMap<Integer, LogicalUnit> units() {
    return units;
  }

  /**
   * Connects an initiator port.
   *
   * @param group the tag of the portal group that the initiator connects to. The tag is also the
   *     relative target port identifier
   */
  public Nexus connect(InitiatorPort initiator, int group) {
    var registrant = new Registrant(initiator, new TargetPort(name, group));
    return new InitiatorTargetNexus(
        this,
        new NexusSession(registrant, headIncarnation, lastSessionNumber.incrementAndGet()),
        InitiatorTargetNexus.Kind.LOCAL);
  }

  /**
   * Starts executing commands that another head forwards to this head.
   *
   * @param session the session of an initiator on the other head
   * @param resumed whether the session has sent commands to this head before. The earlier commands
   *     used a {@link ForwardedInitiatorSession} that no longer exists
   */
  public ForwardedInitiatorSession acceptForwardedSession(NexusSession session, boolean resumed) {
    return new ForwardedInitiatorSession(
        new InitiatorTargetNexus(
            this,
            session,
            resumed
                ? InitiatorTargetNexus.Kind.FORWARDED_RESUMED
                : InitiatorTargetNexus.Kind.FORWARDED));
  }
}
