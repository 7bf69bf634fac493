package io.mirrorctl.cluster.simulation;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static io.mirrorctl.cluster.simulation.SimulatedFaultType.*;
import static io.mirrorctl.cluster.simulation.SimulatedFaultType.BLACKOUT;
import static io.mirrorctl.cluster.simulation.SimulatedFaultType.CORRUPTION;
import static io.mirrorctl.cluster.simulation.SimulatedFaultType.MOVE_CHECKSUMS;
import static io.mirrorctl.cluster.simulation.SimulatedFaultType.TOGGLE_CHECKSUMS;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.cluster.WriteCoherenceMode;
import io.mirrorctl.cluster.simulation.SimulationFaultTriggers.TriggerPoint;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * A simulation scenario: the faults, workload and timing of a run. A given seed and profile always
 * produce the same run, regardless of which other profiles exist.
 *
 * @param faults the faults to inject; a fault that is listed twice occurs twice as often
 * @param triggerPoints the points in a node's execution at which the node is killed, paused or
 *     disconnected
 * @param load the client workload
 * @param timing the latencies, rates and timeouts
 * @param isNew whether the array is new and needs an initial resync
 * @param batchesRequests whether clients and nodes start some requests in batches, without a thread
 *     per request
 */
public record SimulationProfile(
    String name,
    ImmutableList<SimulatedFaultType> faults,
    ImmutableList<TriggerPoint> triggerPoints,
    Load load,
    Timing timing,
    boolean isNew,
    boolean batchesRequests) {

  /**
   * The workload of the clients.
   *
   * @param hotStripes the number of sectors per client that receive most requests
   * @param regionMillis the time after which the requests move to another region
   * @param maxPauseMicros the maximum pause of a client between two requests
   * @param flushPercent the number of flushes per hundred requests
   */
  record Load(
      AccessPattern pattern,
      int hotStripes,
      int regionMillis,
      int maxPauseMicros,
      int flushPercent) {}

  /**
   * The latencies, rates and timeouts of a run.
   *
   * @param diskMicros the maximum latency of a disk, applied once to the request and once to the
   *     response
   * @param serverMicros the maximum latency of the ZooKeeper servers, applied once to the request
   *     and once to the response
   * @param minCopyRate a node's minimum copy rate, in bytes per second; the actual rate is up to
   *     128 times as high
   * @param tailMillis how long the run continues after the last fault is scheduled; that fault may
   *     still be waiting for its trigger
   * @param diskTimeoutMillis how long a disk may be unresponsive
   */
  record Timing(
      int diskMicros, int serverMicros, int minCopyRate, int tailMillis, int diskTimeoutMillis) {}

  /** The name suffix of the profiles in which requests are started in batches. */
  private static final String BATCHED_SUFFIX = "-together";

  /** The access pattern of the clients. */
  enum AccessPattern {
    /** All clients use the same region. */
    SAME_REGION,
    /**
     * All clients use the same region. After a short random delay, a client resends a write if the
     * first attempt is still in flight.
     */
    DUPLICATE_WRITES,
    /**
     * The clients of each node use a separate region, so that nodes do not set the same bitmap
     * bits.
     */
    SEPARATE_REGIONS,
    /** Clients mostly use the region that is being copied between members. */
    COPYING,
    /**
     * Clients mostly use the region that is being copied, as with {@link #COPYING}. Each client is
     * bound to one node and sends requests as soon as that node has started the array.
     */
    HOME_NODE,
    /**
     * All clients use the same region. In addition, all clients are allowed to write a few shared
     * sectors, because the array keeps concurrent writes coherent.
     */
    CONTENDED,
    /** Like {@link #CONTENDED}, but clients write the shared sectors as one atomic block. */
    ATOMIC,
    /**
     * Nearly all writes go to one node, which changes together with the region. Each client has
     * whole checksum blocks of its own, and writes them completely or in part.
     */
    SOLE_WRITER;

    /** Returns whether most requests go to the region that is being copied between members. */
    boolean isCopying() {
      return this == COPYING || this == HOME_NODE;
    }
  }

  private static final List<SimulatedFaultType> NODE_FAULTS =
      List.of(
          KILL,
          KILL,
          PAUSE,
          PAUSE,
          CUT,
          EXPIRE,
          ZOOKEEPER_OUTAGE,
          STOP_ARRAY,
          SLOW_DISK,
          POWER_CUT);

  private static final List<SimulatedFaultType> MEMBER_FAULTS =
      List.of(HANGING_DISK, LOST_DISK, BAD_SECTORS, LOST_PATH, FAIL_MEMBER, FAIL_MEMBER, CHECK);

  /** Nodes are killed, paused or disconnected from ZooKeeper, and the power fails. */
  private static final SimulationProfile NODES =
      new SimulationProfile(
          "nodes",
          ImmutableList.copyOf(NODE_FAULTS),
          ImmutableList.of(TriggerPoint.REQUEST),
          new Load(AccessPattern.SAME_REGION, 3, 60_000, 20_000, 10),
          new Timing(2000, 2000, 16 << 10, 0, 20_000),
          false,
          false);

  /**
   * In addition to the faults of {@link #NODES}, disks fail, hang, lose sectors or lose their path
   * to a node.
   */
  private static final SimulationProfile MEMBERS =
      NODES
          .named("members")
          .with(
              ImmutableList.<SimulatedFaultType>builder()
                  .addAll(NODE_FAULTS)
                  .addAll(MEMBER_FAULTS)
                  .add(RE_ADD)
                  .build());

  /** All disks disappear, run out of space or develop bad sectors simultaneously. */
  private static final SimulationProfile STORAGE =
      MEMBERS
          .named("storage")
          .with(
              ImmutableList.of(
                  NO_STORAGE,
                  NO_STORAGE,
                  NO_SPACE,
                  BAD_EVERYWHERE,
                  BAD_SECTORS,
                  FAIL_MEMBER,
                  FAIL_MEMBER))
          .at(TriggerPoint.REQUEST, TriggerPoint.COPYING)
          .with(new Load(AccessPattern.SAME_REGION, 10, 300, 8_000, 2));

  /** The array has checksums. Nodes die or leave, disks are replaced, and the power fails. */
  private static final SimulationProfile CHECKSUMS =
      MEMBERS
          .named("checksums")
          .with(
              ImmutableList.of(
                  REPAIRING_CHECK,
                  REPAIRING_CHECK,
                  REPAIRING_CHECK,
                  CORRUPT_CHECKSUM_PAGE,
                  KILL,
                  KILL,
                  STOP_ARRAY,
                  LEAVE,
                  POWER_CUT,
                  FAIL_MEMBER,
                  ADD,
                  REPLACE))
          .at(TriggerPoint.WRITE, TriggerPoint.COPYING, TriggerPoint.TAKEOVER)
          .with(new Load(AccessPattern.SEPARATE_REGIONS, 10, 700, 40_000, 2))
          .withMinCopyRate(1 << 20)
          .continuingFor(2000);

  /** One node at a time is the sole writer, while nodes die, pause, leave, check and rebuild. */
  private static final SimulationProfile SOLE_WRITER =
      CHECKSUMS
          .named("sole-writer")
          .with(
              ImmutableList.of(
                  REPAIRING_CHECK,
                  REPAIRING_CHECK,
                  KILL,
                  KILL,
                  PAUSE,
                  CUT,
                  EXPIRE,
                  STOP_ARRAY,
                  LEAVE,
                  POWER_CUT,
                  FAIL_MEMBER,
                  ADD,
                  REPLACE))
          .with(new Load(AccessPattern.SOLE_WRITER, 10, 4000, 40_000, 2))
          .continuingFor(5000);

  /** Partitions between the hosts last until a node serves the array. No operator intervenes. */
  private static final SimulationProfile PARTITIONS =
      MEMBERS
          .named("partitions")
          .with(
              ImmutableList.of(
                  PAIRWISE_PARTITION, PAIRWISE_PARTITION, ONE_WAY_PARTITION, BLACK_HOLE))
          .with(new Load(AccessPattern.SAME_REGION, 3, 60_000, 200_000, 10))
          .withMinCopyRate(256 << 10);

  /** The profiles in which each request has its own thread. */
  private static final ImmutableList<SimulationProfile> THREAD_PER_REQUEST =
      ImmutableList.of(
          NODES,
          MEMBERS,
          // Nodes die during a write, a copy, a member change or a takeover.
          MEMBERS
              .named("takeovers")
              .with(ImmutableList.of(KILL, KILL, KILL, PAUSE, CUT, EXPIRE, FAIL_MEMBER))
              .at(
                  TriggerPoint.WRITE,
                  TriggerPoint.WRITE,
                  TriggerPoint.COPYING,
                  TriggerPoint.CHANGE,
                  TriggerPoint.TAKEOVER)
              .with(new Load(AccessPattern.SEPARATE_REGIONS, 10, 700, 8_000, 2)),
          // ZooKeeper sessions expire, sometimes during a lease renewal.
          NODES
              .named("sessions")
              .with(ImmutableList.of(EXPIRE, EXPIRE, CUT, PAUSE, PAUSE, ZOOKEEPER_OUTAGE))
              .at(TriggerPoint.REQUEST, TriggerPoint.RENEWAL)
              .with(new Load(AccessPattern.SAME_REGION, 5, 2000, 6_000, 2)),
          // ZooKeeper responds slowly.
          NODES
              .named("slow-servers")
              .with(ImmutableList.of(EXPIRE, CUT, CUT, CUT, PAUSE, KILL, ZOOKEEPER_OUTAGE))
              .with(new Load(AccessPattern.SAME_REGION, 5, 2000, 6_000, 2))
              .withLatencies(2000, 40_000),
          // Clients write to the region that is being copied, and nodes die.
          MEMBERS
              .named("copying")
              .with(ImmutableList.of(KILL, KILL, STOP_ARRAY, FAIL_MEMBER, FAIL_MEMBER, FAIL_MEMBER))
              .at(TriggerPoint.WRITE, TriggerPoint.COPYING)
              .with(new Load(AccessPattern.COPYING, 3, 30, 4_000, 2))
              .withLatencies(10_000, 500)
              .withMinCopyRate(128 << 10),
          // The power fails repeatedly.
          NODES
              .named("power")
              .with(ImmutableList.of(POWER_CUT, SLOW_DISK))
              .with(new Load(AccessPattern.SAME_REGION, 10, 300, 8_000, 0)),
          STORAGE,
          // Nodes leave and rejoin a new array during its initial resync.
          MEMBERS
              .named("joining")
              .with(ImmutableList.of(STOP_ARRAY, STOP_ARRAY, FAIL_MEMBER, SLOW_WRITES))
              .at(TriggerPoint.COPYING)
              .with(new Load(AccessPattern.HOME_NODE, 2, 300, 4_000, 2))
              .onNewArray(),
          // An operator adds, removes and replaces disks while nodes die.
          MEMBERS
              .named("disks")
              .with(
                  ImmutableList.of(
                      ADD, ADD, REMOVE, REPLACE, REPLACE, FAIL_MEMBER, RE_ADD, KILL, KILL, CHECK))
              .at(TriggerPoint.REQUEST, TriggerPoint.CHANGE, TriggerPoint.COPYING)
              .with(new Load(AccessPattern.COPYING, 5, 300, 6_000, 2))
              .withMinCopyRate(128 << 10),
          // Some sectors cannot be read or written on any disk, and nodes die.
          STORAGE
              .named("failures")
              .with(ImmutableList.of(BAD_EVERYWHERE, BAD_EVERYWHERE, KILL))
              .at(TriggerPoint.WRITE)
              .with(new Load(AccessPattern.SAME_REGION, 16, 100, 8_000, 2)),
          // Clients of several nodes write the same sectors, and nodes die or leave.
          MEMBERS
              .named("coherent")
              .with(ImmutableList.of(KILL, KILL, PAUSE, CUT, EXPIRE, LEAVE, LEAVE, FAIL_MEMBER))
              .at(TriggerPoint.REQUEST, TriggerPoint.WRITE, TriggerPoint.COPYING)
              .with(new Load(AccessPattern.CONTENDED, 3, 2000, 6_000, 2)),
          // The array grows under load, and nodes die.
          MEMBERS
              .named("growing")
              .with(ImmutableList.of(GROW, GROW, GROW, KILL, KILL, PAUSE, STOP_ARRAY, FAIL_MEMBER))
              .at(TriggerPoint.WRITE, TriggerPoint.CHANGE, TriggerPoint.COPYING)
              .with(new Load(AccessPattern.SAME_REGION, 10, 60_000, 8_000, 2)),
          // Disks have bad sectors during a takeover.
          STORAGE
              .named("sectors")
              .with(ImmutableList.of(BAD_SECTORS, BAD_SECTORS, KILL))
              .at(TriggerPoint.REQUEST, TriggerPoint.TAKEOVER, TriggerPoint.TAKEOVER)
              .with(new Load(AccessPattern.SAME_REGION, 3, 60_000, 8_000, 2))
              .continuingFor(2500),
          // Nodes die while a member is being rebuilt.
          MEMBERS
              .named("filling")
              .with(ImmutableList.of(KILL))
              .at(TriggerPoint.FILLING)
              .with(new Load(AccessPattern.SAME_REGION, 3, 60_000, 8_000, 2))
              .continuingFor(2500),
          // Nodes start or run without a path to some disks.
          MEMBERS
              .named("paths")
              .with(ImmutableList.of(POWER_CUT, LOST_PATH, LOST_PATH, LOST_PATH, FAIL_MEMBER))
              .with(new Load(AccessPattern.SAME_REGION, 10, 300, 8_000, 2)),
          // After an outage, a disk server temporarily exports the wrong disk: an empty disk, a
          // disk of another array, the other member, or an older snapshot.
          MEMBERS
              .named("exchanged")
              .with(ImmutableList.of(SWAPPED_DISK, SWAPPED_DISK, SWAPPED_DISK, KILL, STOP_ARRAY))
              .with(new Load(AccessPattern.SEPARATE_REGIONS, 10, 2000, 8_000, 2))
              .continuingFor(8000),
          // Requests reach a disk seconds late, while members are failed and re-added.
          MEMBERS
              .named("clogged")
              .with(
                  ImmutableList.of(
                      STALLED_PATH,
                      STALLED_PATH,
                      STALLED_PATH,
                      FAIL_MEMBER,
                      RE_ADD,
                      KILL,
                      KILL,
                      LEAVE))
              .at(TriggerPoint.REQUEST, TriggerPoint.COPYING, TriggerPoint.CHANGE)
              .with(new Load(AccessPattern.SAME_REGION, 3, 60_000, 8_000, 2))
              .withDiskTimeout(100),
          // Slow disks are failed and re-added while old requests are still in flight.
          MEMBERS
              .named("silence")
              .with(
                  ImmutableList.of(
                      HANGING_DISK,
                      SLOW_WRITES,
                      SLOW_WRITES,
                      SLOW_DISK,
                      SLOW_DISK,
                      FAIL_MEMBER,
                      RE_ADD,
                      RE_ADD,
                      KILL))
              .at(TriggerPoint.REQUEST, TriggerPoint.WRITE)
              .with(new Load(AccessPattern.SAME_REGION, 3, 60_000, 8_000, 2))
              .withDiskTimeout(100),
          // Disks are unresponsive for up to two minutes, while nodes die, leave or lose their
          // sessions.
          MEMBERS
              .named("hanging")
              .with(ImmutableList.of(SILENT_DISK, SILENT_DISK, KILL, KILL, EXPIRE, CUT, LEAVE))
              .at(TriggerPoint.RENEWAL)
              .with(new Load(AccessPattern.SAME_REGION, 5, 2000, 60_000, 2))
              .continuingFor(45_000),
          // Clients of several nodes write the same sectors atomically, while nodes die or leave
          // and the power fails.
          MEMBERS
              .named("atomic")
              .with(
                  ImmutableList.of(
                      KILL, KILL, KILL, PAUSE, CUT, EXPIRE, LEAVE, FAIL_MEMBER, POWER_CUT))
              .at(
                  TriggerPoint.WRITE,
                  TriggerPoint.WRITE,
                  TriggerPoint.TAKEOVER,
                  TriggerPoint.COPYING)
              .with(new Load(AccessPattern.ATOMIC, 3, 2000, 6_000, 2)),
          // Some writes take seconds, and clients resend them in the meantime. Members fail, nodes
          // die, and the power fails.
          MEMBERS
              .named("slow-writes")
              .with(ImmutableList.of(SLOW_DATA, SLOW_DATA, SLOW_DATA, FAIL_MEMBER, KILL, POWER_CUT))
              .at(TriggerPoint.REQUEST)
              .with(new Load(AccessPattern.DUPLICATE_WRITES, 10, 300, 8_000, 2))
              .continuingFor(4000),
          MEMBERS
              .named("lost-way")
              .with(
                  ImmutableList.of(
                      SHORT_DISCONNECT,
                      SHORT_DISCONNECT,
                      SHORT_DISCONNECT,
                      SHORT_DISCONNECT,
                      KILL,
                      FAIL_MEMBER))
              .at(TriggerPoint.REQUEST, TriggerPoint.WRITE)
              .with(new Load(AccessPattern.CONTENDED, 3, 2000, 6_000, 2))
              .withDiskTimeout(100)
              .continuingFor(3000),
          // Nodes lose their paths to disk servers for seconds, and other nodes have the servers
          // terminate the sessions on those paths.
          MEMBERS
              .named("cut-way")
              .with(
                  ImmutableList.of(
                      LONG_DISCONNECT,
                      LONG_DISCONNECT,
                      LONG_DISCONNECT,
                      LONG_DISCONNECT,
                      KILL,
                      PAUSE,
                      FAIL_MEMBER))
              .at(TriggerPoint.REQUEST, TriggerPoint.WRITE)
              .with(new Load(AccessPattern.CONTENDED, 3, 2000, 20_000, 2))
              .continuingFor(6000),
          // Members are rebuilt while some sectors are unreadable on all disks, and nodes die.
          MEMBERS
              .named("rescue")
              .with(ImmutableList.of(LOST_SECTORS, LOST_SECTORS, LOST_SECTORS, KILL, POWER_CUT))
              .at(TriggerPoint.WRITE, TriggerPoint.COPYING, TriggerPoint.CHANGE)
              .with(new Load(AccessPattern.SAME_REGION, 3, 60_000, 40_000, 2))
              .continuingFor(5000),
          CHECKSUMS,
          // Data is corrupted while clients write, nodes die and members are replaced.
          CHECKSUMS
              .named("checksums-corruption")
              .with(
                  ImmutableList.of(
                      CORRUPTION,
                      CORRUPTION,
                      CORRUPTION,
                      CORRUPTION,
                      REPAIRING_CHECK,
                      KILL,
                      KILL,
                      LEAVE,
                      ADD,
                      REPLACE,
                      REPLACE))
              .with(new Load(AccessPattern.SAME_REGION, 10, Integer.MAX_VALUE, 40_000, 2)),
          // Checksums are turned on, turned off and moved while nodes die and join.
          CHECKSUMS
              .named("checksums-changes")
              .with(
                  ImmutableList.of(
                      TOGGLE_CHECKSUMS,
                      TOGGLE_CHECKSUMS,
                      TOGGLE_CHECKSUMS,
                      MOVE_CHECKSUMS,
                      MOVE_CHECKSUMS,
                      MOVE_CHECKSUMS,
                      REPAIRING_CHECK,
                      KILL,
                      KILL,
                      KILL,
                      STOP_ARRAY,
                      POWER_CUT,
                      FAIL_MEMBER))
              .at(TriggerPoint.WRITE, TriggerPoint.CHANGE, TriggerPoint.CHANGE),
          // Disks with checksums fail, and nodes are paused or lose their sessions.
          CHECKSUMS
              .named("checksums-errors")
              .with(
                  ImmutableList.of(
                      REPAIRING_CHECK,
                      REPAIRING_CHECK,
                      REPAIRING_CHECK,
                      BAD_SECTORS,
                      BAD_EVERYWHERE,
                      LOST_DISK,
                      LOST_PATH,
                      HANGING_DISK,
                      PAUSE,
                      EXPIRE,
                      KILL,
                      POWER_CUT)),
          // No member fails in this profile, because data that was read after a power cut may exist
          // on only one member.
          MEMBERS
              .named("coherent-power")
              .with(
                  ImmutableList.of(
                      POWER_CUT, POWER_CUT, POWER_CUT, KILL, KILL, PAUSE, CUT, EXPIRE, LEAVE))
              .at(TriggerPoint.REQUEST, TriggerPoint.WRITE, TriggerPoint.COPYING)
              .with(new Load(AccessPattern.CONTENDED, 3, 2000, 6_000, 5)),
          // Disks fail and return, nodes die during the rebuilds, and no operator intervenes.
          MEMBERS
              .named("unattended")
              .with(
                  ImmutableList.of(
                      SimulatedFaultType.OUTAGE,
                      SimulatedFaultType.OUTAGE,
                      SimulatedFaultType.OUTAGE,
                      KILL,
                      LOST_PATH,
                      STOP_ARRAY,
                      POWER_CUT))
              .with(new Load(AccessPattern.SAME_REGION, 3, 60_000, 100_000, 10))
              .withMinCopyRate(64 << 10)
              .continuingFor(8000),
          // All hosts crash, one host returns with a single disk, and ZooKeeper may have been
          // restored from a backup.
          MEMBERS
              .named("stale")
              .with(ImmutableList.of(BLACKOUT))
              .with(new Load(AccessPattern.SAME_REGION, 3, 60_000, 60_000, 10))
              .withMinCopyRate(1 << 20),
          PARTITIONS,
          // Partitions and deaths of hosts last, while nodes die, pause or lose power.
          PARTITIONS
              .named("partitions-deaths")
              .with(
                  ImmutableList.of(
                      PAIRWISE_PARTITION,
                      PAIRWISE_PARTITION,
                      ONE_WAY_PARTITION,
                      HOST_DEATH,
                      HOST_DEATH,
                      KILL,
                      KILL,
                      PAUSE,
                      POWER_CUT))
              .at(TriggerPoint.REQUEST, TriggerPoint.WRITE),
          SOLE_WRITER,
          // Under a sole writer, checksums are turned on and off, the array grows, and disks fail.
          SOLE_WRITER
              .named("sole-writer-changes")
              .with(
                  ImmutableList.of(
                      TOGGLE_CHECKSUMS,
                      MOVE_CHECKSUMS,
                      MOVE_CHECKSUMS,
                      REPAIRING_CHECK,
                      BAD_SECTORS,
                      BAD_EVERYWHERE,
                      LOST_DISK,
                      LOST_PATH,
                      HANGING_DISK,
                      KILL)),
          // The checksums are converted while a node writes, nodes die and members fail.
          SOLE_WRITER
              .named("checksums-conversion")
              .with(
                  ImmutableList.of(
                      CONVERT_CHECKSUMS,
                      CONVERT_CHECKSUMS,
                      CONVERT_CHECKSUMS,
                      REPAIRING_CHECK,
                      KILL,
                      STOP_ARRAY,
                      POWER_CUT,
                      FAIL_MEMBER))
              .at(TriggerPoint.WRITE, TriggerPoint.CHANGE));

  /**
   * All profiles. Each scenario appears twice: with a thread per request, and with batched
   * requests.
   */
  public static final ImmutableList<SimulationProfile> ALL =
      Stream.concat(
              THREAD_PER_REQUEST.stream(),
              THREAD_PER_REQUEST.stream()
                  .map(profile ->
                      profile.named(profile.name + BATCHED_SUFFIX).withBatchedRequests()))
          .collect(toImmutableList());

  /**
   * Returns whether the array must regain full redundancy without an operator once the faults end.
   */
  boolean isUnattended() {
    return faults.contains(SimulatedFaultType.OUTAGE) || hasLastingFaults();
  }

  /** Returns whether the profile has faults that last until a node serves the array. */
  boolean hasLastingFaults() {
    return faults.stream().anyMatch(SimulatedFaultType::isLasting);
  }

  /** Returns whether nodes can die. */
  boolean losesNodes() {
    return faults.contains(KILL) || faults.contains(HOST_DEATH) || faults.contains(POWER_CUT);
  }

  /** Returns whether the disks are on servers that can terminate sessions. */
  boolean hasSessions() {
    return faults.contains(LONG_DISCONNECT) || hasLastingFaults();
  }

  /**
   * Returns whether nodes re-add disks automatically. In profiles without automatic re-add, the
   * simulated operator re-adds disks almost immediately. An immediate re-add exercises more race
   * conditions than an automatic re-add, which occurs only after a delay.
   */
  boolean reAddsAutomatically() {
    return isUnattended()
        || faults.contains(SHORT_DISCONNECT)
        || faults.contains(LONG_DISCONNECT)
        || faults.contains(SWAPPED_DISK);
  }

  /**
   * Returns how requests from different nodes are ordered: by the clients or by the array's range
   * locks.
   */
  WriteCoherenceMode coherence() {
    return load.pattern() == AccessPattern.CONTENDED || load.pattern() == AccessPattern.ATOMIC
        ? WriteCoherenceMode.RANGE_LOCKS
        : WriteCoherenceMode.CLIENTS;
  }

  /** Returns the default profile for a seed. */
  public static SimulationProfile of(long seed) {
    return ALL.get((int) Math.floorMod(seed, (long) ALL.size()));
  }

  /** Returns the profile with the given name, if there is one. */
  public static Optional<SimulationProfile> find(String name) {
    return ALL.stream().filter(profile -> profile.name.equals(name)).findFirst();
  }

  private SimulationProfile named(String other) {
    return new SimulationProfile(
        other, faults, triggerPoints, load, timing, isNew, batchesRequests);
  }

  private SimulationProfile with(ImmutableList<SimulatedFaultType> other) {
    return new SimulationProfile(name, other, triggerPoints, load, timing, isNew, batchesRequests);
  }

  private SimulationProfile at(TriggerPoint... other) {
    return new SimulationProfile(
        name, faults, ImmutableList.copyOf(other), load, timing, isNew, batchesRequests);
  }

  private SimulationProfile with(Load other) {
    return new SimulationProfile(
        name, faults, triggerPoints, other, timing, isNew, batchesRequests);
  }

  private SimulationProfile with(Timing other) {
    return new SimulationProfile(name, faults, triggerPoints, load, other, isNew, batchesRequests);
  }

  private SimulationProfile onNewArray() {
    return new SimulationProfile(name, faults, triggerPoints, load, timing, true, batchesRequests);
  }

  private SimulationProfile withBatchedRequests() {
    return new SimulationProfile(name, faults, triggerPoints, load, timing, isNew, true);
  }

  private SimulationProfile withLatencies(int disk, int server) {
    return with(
        new Timing(disk, server, timing.minCopyRate, timing.tailMillis, timing.diskTimeoutMillis));
  }

  private SimulationProfile withMinCopyRate(int bytesPerSecond) {
    return with(
        new Timing(
            timing.diskMicros,
            timing.serverMicros,
            bytesPerSecond,
            timing.tailMillis,
            timing.diskTimeoutMillis));
  }

  private SimulationProfile continuingFor(int millis) {
    return with(
        new Timing(
            timing.diskMicros,
            timing.serverMicros,
            timing.minCopyRate,
            millis,
            timing.diskTimeoutMillis));
  }

  private SimulationProfile withDiskTimeout(int millis) {
    return with(
        new Timing(
            timing.diskMicros, timing.serverMicros, timing.minCopyRate, timing.tailMillis, millis));
  }

  @Override
  public String toString() {
    return name;
  }
}
