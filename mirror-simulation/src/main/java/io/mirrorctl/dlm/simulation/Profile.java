package io.mirrorctl.dlm.simulation;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static io.mirrorctl.dlm.simulation.Fault.*;
import static io.mirrorctl.dlm.simulation.Fault.BLACKOUT;
import static io.mirrorctl.dlm.simulation.Fault.CORRUPTION;
import static io.mirrorctl.dlm.simulation.Fault.MOVE_CHECKSUMS;
import static io.mirrorctl.dlm.simulation.Fault.SWITCH_CHECKSUMS;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.dlm.cluster.Coherence;
import io.mirrorctl.dlm.simulation.Moments.Moment;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * A kind of life. A seed has the same life in a profile whatever other profiles there are.
 *
 * @param faults what goes wrong; what is there twice does so twice as often
 * @param moments when nodes are killed, paused or cut off
 * @param load what the clients do
 * @param pace how fast things go
 * @param isNew whether the members of the array are to be made equal first
 * @param startsRequests whether clients and nodes begin some requests together, without a thread
 *     for each
 */
public record Profile(
    String name,
    ImmutableList<Fault> faults,
    ImmutableList<Moment> moments,
    Load load,
    Pace pace,
    boolean isNew,
    boolean startsRequests) {

  /**
   * What clients do.
   *
   * @param hotStripes most requests go to so many sectors of each client
   * @param stayMillis so long, then they go elsewhere
   * @param restMicros a client rests up to so long between two requests
   * @param flushes of a hundred requests
   */
  record Load(Where where, int hotStripes, int stayMillis, int restMicros, int flushes) {}

  /**
   * How fast things go.
   *
   * @param diskMicros a disk takes up to so long to get a request, and again to answer it
   * @param serverMicros the servers do, too
   * @param slowestCopying bytes per second that a node copies at least; up to 128 times as many
   * @param lastMillis so long life goes on after the last fault, which may wait for its moment
   * @param diskTimeoutMillis so long a disk may answer nothing
   */
  record Pace(
      int diskMicros,
      int serverMicros,
      int slowestCopying,
      int lastMillis,
      int diskTimeoutMillis) {}

  /** How the names of those end in which requests begin together. */
  private static final String STARTS = "-together";

  /** Where clients work. */
  enum Where {
    /** All in one place. */
    TOGETHER,
    /** The same, and each sends its writes twice, the second time before the first has ended. */
    TWICE,
    /** At each node in a place of its own, so that its bits are no other node's. */
    APART,
    /** Mostly where members are being copied. */
    COPYING,
    /** The same, each through a node of its own, as soon as that has the array. */
    AT_HOME,
    /** All in one place, and at a few sectors that all may write, as the array is coherent. */
    DISPUTED,
    /** The same, and all write those sectors together, atomically. */
    ATOMIC;

    /** Whether most go where members are being copied. */
    boolean isCopying() {
      return this == COPYING || this == AT_HOME;
    }
  }

  private static final List<Fault> OF_NODES =
      List.of(KILL, KILL, PAUSE, PAUSE, CUT, EXPIRE, NO_SERVERS, STOP_ARRAY, SLOW_DISK, POWER_CUT);

  private static final List<Fault> OF_MEMBERS =
      List.of(HANGING_DISK, LOST_DISK, BAD_SECTORS, LOST_PATH, FAIL_MEMBER, FAIL_MEMBER, CHECK);

  /** Nodes are killed, paused or cut off from ZooKeeper; the power fails. */
  private static final Profile NODES =
      new Profile(
          "nodes",
          ImmutableList.copyOf(OF_NODES),
          ImmutableList.of(Moment.REQUEST),
          new Load(Where.TOGETHER, 3, 60_000, 20_000, 10),
          new Pace(2000, 2000, 16 << 10, 0, 20_000),
          false,
          false);

  /** The same, while disks fail, hang, lose sectors or lose their path to a node. */
  private static final Profile MEMBERS =
      NODES
          .named("members")
          .with(
              ImmutableList.<Fault>builder()
                  .addAll(OF_NODES)
                  .addAll(OF_MEMBERS)
                  .add(RE_ADD)
                  .build());

  /** All disks disappear, fill up or have bad sectors at once. */
  private static final Profile STORAGE =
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
          .at(Moment.REQUEST, Moment.COPYING)
          .with(new Load(Where.TOGETHER, 10, 300, 8_000, 2));

  /** An array with checksums: nodes die or leave, disks are replaced, the power fails. */
  private static final Profile CHECKSUMS =
      MEMBERS
          .named("checksums")
          .with(
              ImmutableList.of(
                  MEND,
                  MEND,
                  MEND,
                  WRONG_PAGE,
                  KILL,
                  KILL,
                  STOP_ARRAY,
                  LEAVE,
                  POWER_CUT,
                  FAIL_MEMBER,
                  ADD,
                  REPLACE))
          .at(Moment.WRITE, Moment.COPYING, Moment.TAKEOVER)
          .with(new Load(Where.APART, 10, 700, 40_000, 2))
          .copyingAtLeast(1 << 20)
          .goingOn(2000);

  /** In which each request has a thread. */
  private static final ImmutableList<Profile> BY_THREADS =
      ImmutableList.of(
          NODES,
          MEMBERS,
          // nodes die while they write, copy, change the members or take over from another
          MEMBERS
              .named("takeovers")
              .with(ImmutableList.of(KILL, KILL, KILL, PAUSE, CUT, EXPIRE, FAIL_MEMBER))
              .at(Moment.WRITE, Moment.WRITE, Moment.COPYING, Moment.CHANGE, Moment.TAKEOVER)
              .with(new Load(Where.APART, 10, 700, 8_000, 2)),
          // ZooKeeper sessions end, also just as a lease is renewed
          NODES
              .named("sessions")
              .with(ImmutableList.of(EXPIRE, EXPIRE, CUT, PAUSE, PAUSE, NO_SERVERS))
              .at(Moment.REQUEST, Moment.RENEWAL)
              .with(new Load(Where.TOGETHER, 5, 2000, 6_000, 2)),
          // ZooKeeper answers late
          NODES
              .named("slow-servers")
              .with(ImmutableList.of(EXPIRE, CUT, CUT, CUT, PAUSE, KILL, NO_SERVERS))
              .with(new Load(Where.TOGETHER, 5, 2000, 6_000, 2))
              .latencies(2000, 40_000),
          // clients write where members are being copied, and nodes die
          MEMBERS
              .named("copying")
              .with(ImmutableList.of(KILL, KILL, STOP_ARRAY, FAIL_MEMBER, FAIL_MEMBER, FAIL_MEMBER))
              .at(Moment.WRITE, Moment.COPYING)
              .with(new Load(Where.COPYING, 3, 30, 4_000, 2))
              .latencies(10_000, 500)
              .copyingAtLeast(128 << 10),
          // the power fails again and again
          NODES
              .named("power")
              .with(ImmutableList.of(POWER_CUT, SLOW_DISK))
              .with(new Load(Where.TOGETHER, 10, 300, 8_000, 0)),
          STORAGE,
          // nodes leave and rejoin a new array while its members are made equal
          MEMBERS
              .named("joining")
              .with(ImmutableList.of(STOP_ARRAY, STOP_ARRAY, FAIL_MEMBER, WEAK_DISK))
              .at(Moment.COPYING)
              .with(new Load(Where.AT_HOME, 2, 300, 4_000, 2))
              .onNewArray(),
          // an operator adds, removes and replaces disks while nodes die
          MEMBERS
              .named("disks")
              .with(
                  ImmutableList.of(
                      ADD, ADD, REMOVE, REPLACE, REPLACE, FAIL_MEMBER, RE_ADD, KILL, KILL, CHECK))
              .at(Moment.REQUEST, Moment.CHANGE, Moment.COPYING)
              .with(new Load(Where.COPYING, 5, 300, 6_000, 2))
              .copyingAtLeast(128 << 10),
          // no disk can read or write some sectors, and nodes die
          STORAGE
              .named("failures")
              .with(ImmutableList.of(BAD_EVERYWHERE, BAD_EVERYWHERE, KILL))
              .at(Moment.WRITE)
              .with(new Load(Where.TOGETHER, 16, 100, 8_000, 2)),
          // clients of several nodes write the same sectors, and nodes die or leave
          MEMBERS
              .named("coherent")
              .with(ImmutableList.of(KILL, KILL, PAUSE, CUT, EXPIRE, LEAVE, LEAVE, FAIL_MEMBER))
              .at(Moment.REQUEST, Moment.WRITE, Moment.COPYING)
              .with(new Load(Where.DISPUTED, 3, 2000, 6_000, 2)),
          // the array grows under load, and nodes die
          MEMBERS
              .named("growing")
              .with(ImmutableList.of(GROW, GROW, GROW, KILL, KILL, PAUSE, STOP_ARRAY, FAIL_MEMBER))
              .at(Moment.WRITE, Moment.CHANGE, Moment.COPYING)
              .with(new Load(Where.TOGETHER, 10, 60_000, 8_000, 2)),
          // disks have bad sectors while a node takes over
          STORAGE
              .named("sectors")
              .with(ImmutableList.of(BAD_SECTORS, BAD_SECTORS, KILL))
              .at(Moment.REQUEST, Moment.TAKEOVER, Moment.TAKEOVER)
              .with(new Load(Where.TOGETHER, 3, 60_000, 8_000, 2))
              .goingOn(2500),
          // nodes die while a member is filled
          MEMBERS
              .named("filling")
              .with(ImmutableList.of(KILL))
              .at(Moment.FILLING)
              .with(new Load(Where.TOGETHER, 3, 60_000, 8_000, 2))
              .goingOn(2500),
          // nodes start or run without a path to some disks
          MEMBERS
              .named("paths")
              .with(ImmutableList.of(POWER_CUT, LOST_PATH, LOST_PATH, LOST_PATH, FAIL_MEMBER))
              .with(new Load(Where.TOGETHER, 10, 300, 8_000, 2)),
          // after an outage a disk's server has another disk for a while: an empty one, another
          // array's, the other half, or an older state
          MEMBERS
              .named("exchanged")
              .with(ImmutableList.of(OTHER_DISK, OTHER_DISK, OTHER_DISK, KILL, STOP_ARRAY))
              .with(new Load(Where.APART, 10, 2000, 8_000, 2))
              .goingOn(8000),
          // requests reach a disk seconds later, while members are failed and taken back
          MEMBERS
              .named("clogged")
              .with(
                  ImmutableList.of(
                      CLOGGED_PATH,
                      CLOGGED_PATH,
                      CLOGGED_PATH,
                      FAIL_MEMBER,
                      RE_ADD,
                      KILL,
                      KILL,
                      LEAVE))
              .at(Moment.REQUEST, Moment.COPYING, Moment.CHANGE)
              .with(new Load(Where.TOGETHER, 3, 60_000, 8_000, 2))
              .withDiskTimeout(100),
          // disks that answer late are failed and taken back while old requests are on their way
          MEMBERS
              .named("silence")
              .with(
                  ImmutableList.of(
                      HANGING_DISK,
                      WEAK_DISK,
                      WEAK_DISK,
                      SLOW_DISK,
                      SLOW_DISK,
                      FAIL_MEMBER,
                      RE_ADD,
                      RE_ADD,
                      KILL))
              .at(Moment.REQUEST, Moment.WRITE)
              .with(new Load(Where.TOGETHER, 3, 60_000, 8_000, 2))
              .withDiskTimeout(100),
          // disks answer nothing for up to two minutes, while nodes die, leave or lose sessions
          MEMBERS
              .named("hanging")
              .with(ImmutableList.of(SILENT_DISK, SILENT_DISK, KILL, KILL, EXPIRE, CUT, LEAVE))
              .at(Moment.RENEWAL)
              .with(new Load(Where.TOGETHER, 5, 2000, 60_000, 2))
              .goingOn(45_000),
          // clients of several nodes write the same sectors atomically, while nodes die or leave
          // and
          // the power fails
          MEMBERS
              .named("atomic")
              .with(
                  ImmutableList.of(
                      KILL, KILL, KILL, PAUSE, CUT, EXPIRE, LEAVE, FAIL_MEMBER, POWER_CUT))
              .at(Moment.WRITE, Moment.WRITE, Moment.TAKEOVER, Moment.COPYING)
              .with(new Load(Where.ATOMIC, 3, 2000, 6_000, 2)),
          // disks take seconds for some writes, which clients send again meanwhile; members fail,
          // nodes die, and the power fails
          MEMBERS
              .named("slow-writes")
              .with(ImmutableList.of(SLOW_DATA, SLOW_DATA, SLOW_DATA, FAIL_MEMBER, KILL, POWER_CUT))
              .at(Moment.REQUEST)
              .with(new Load(Where.TWICE, 10, 300, 8_000, 2))
              .goingOn(4000),
          MEMBERS
              .named("lost-way")
              .with(ImmutableList.of(LOST_WAY, LOST_WAY, LOST_WAY, LOST_WAY, KILL, FAIL_MEMBER))
              .at(Moment.REQUEST, Moment.WRITE)
              .with(new Load(Where.DISPUTED, 3, 2000, 6_000, 2))
              .withDiskTimeout(100)
              .goingOn(3000),
          // nodes lose their ways to disk servers for seconds, and others have their sessions cut
          MEMBERS
              .named("cut-way")
              .with(ImmutableList.of(CUT_WAY, CUT_WAY, CUT_WAY, CUT_WAY, KILL, PAUSE, FAIL_MEMBER))
              .at(Moment.REQUEST, Moment.WRITE)
              .with(new Load(Where.DISPUTED, 3, 2000, 20_000, 2))
              .goingOn(6000),
          // members are filled while no disk can read some sectors, and nodes die
          MEMBERS
              .named("rescue")
              .with(ImmutableList.of(LOST_SECTORS, LOST_SECTORS, LOST_SECTORS, KILL, POWER_CUT))
              .at(Moment.WRITE, Moment.COPYING, Moment.CHANGE)
              .with(new Load(Where.TOGETHER, 3, 60_000, 40_000, 2))
              .goingOn(5000),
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
                      MEND,
                      KILL,
                      KILL,
                      LEAVE,
                      ADD,
                      REPLACE,
                      REPLACE))
              .with(new Load(Where.TOGETHER, 10, Integer.MAX_VALUE, 40_000, 2)),
          // Checksums are turned on, turned off and moved while nodes die and join.
          CHECKSUMS
              .named("checksums-changes")
              .with(
                  ImmutableList.of(
                      SWITCH_CHECKSUMS,
                      SWITCH_CHECKSUMS,
                      SWITCH_CHECKSUMS,
                      MOVE_CHECKSUMS,
                      MOVE_CHECKSUMS,
                      MOVE_CHECKSUMS,
                      MEND,
                      KILL,
                      KILL,
                      KILL,
                      STOP_ARRAY,
                      POWER_CUT,
                      FAIL_MEMBER))
              .at(Moment.WRITE, Moment.CHANGE, Moment.CHANGE),
          // Disks with checksums fail, and nodes are paused or lose their sessions.
          CHECKSUMS
              .named("checksums-errors")
              .with(
                  ImmutableList.of(
                      MEND,
                      MEND,
                      MEND,
                      BAD_SECTORS,
                      BAD_EVERYWHERE,
                      LOST_DISK,
                      LOST_PATH,
                      HANGING_DISK,
                      PAUSE,
                      EXPIRE,
                      KILL,
                      POWER_CUT)),
          // no member fails: what was read after a power cut may be on that one alone
          MEMBERS
              .named("coherent-power")
              .with(
                  ImmutableList.of(
                      POWER_CUT, POWER_CUT, POWER_CUT, KILL, KILL, PAUSE, CUT, EXPIRE, LEAVE))
              .at(Moment.REQUEST, Moment.WRITE, Moment.COPYING)
              .with(new Load(Where.DISPUTED, 3, 2000, 6_000, 5)),
          // disks fail and return, nodes die during the rebuilds, and no operator intervenes
          MEMBERS
              .named("unattended")
              .with(
                  ImmutableList.of(
                      Fault.OUTAGE,
                      Fault.OUTAGE,
                      Fault.OUTAGE,
                      KILL,
                      LOST_PATH,
                      STOP_ARRAY,
                      POWER_CUT))
              .with(new Load(Where.TOGETHER, 3, 60_000, 100_000, 10))
              .copyingAtLeast(64 << 10)
              .goingOn(8000),
          // all hosts crash, one returns with a single disk, and ZooKeeper may have been restored
          MEMBERS
              .named("stale")
              .with(ImmutableList.of(BLACKOUT))
              .with(new Load(Where.TOGETHER, 3, 60_000, 60_000, 10))
              .copyingAtLeast(1 << 20));

  /** All there are: each kind of life also with requests that begin together. */
  public static final ImmutableList<Profile> ALL =
      Stream.concat(
              BY_THREADS.stream(),
              BY_THREADS.stream().map(profile -> profile.named(profile.name + STARTS).starting()))
          .collect(toImmutableList());

  /** Whether the array must regain full redundancy without an operator once the faults end. */
  boolean isUnattended() {
    return faults.contains(Fault.OUTAGE);
  }

  /**
   * Whether nodes re-add disks automatically. Elsewhere the simulated operator re-adds them within
   * moments, which produces more races than the automatic re-add with its delay.
   */
  boolean reAddsAutomatically() {
    return isUnattended()
        || faults.contains(LOST_WAY)
        || faults.contains(CUT_WAY)
        || faults.contains(OTHER_DISK);
  }

  /** Which party orders requests of different nodes. */
  Coherence coherence() {
    return load.where() == Where.DISPUTED || load.where() == Where.ATOMIC
        ? Coherence.RANGE_LOCKS
        : Coherence.CLIENTS;
  }

  /** That in which a seed lives if nobody says otherwise. */
  public static Profile of(long seed) {
    return ALL.get((int) Math.floorMod(seed, (long) ALL.size()));
  }

  /** That of a name. */
  public static Optional<Profile> find(String name) {
    return ALL.stream().filter(profile -> profile.name.equals(name)).findFirst();
  }

  private Profile named(String other) {
    return new Profile(other, faults, moments, load, pace, isNew, startsRequests);
  }

  private Profile with(ImmutableList<Fault> other) {
    return new Profile(name, other, moments, load, pace, isNew, startsRequests);
  }

  private Profile at(Moment... other) {
    return new Profile(
        name, faults, ImmutableList.copyOf(other), load, pace, isNew, startsRequests);
  }

  private Profile with(Load other) {
    return new Profile(name, faults, moments, other, pace, isNew, startsRequests);
  }

  private Profile with(Pace other) {
    return new Profile(name, faults, moments, load, other, isNew, startsRequests);
  }

  private Profile onNewArray() {
    return new Profile(name, faults, moments, load, pace, true, startsRequests);
  }

  private Profile starting() {
    return new Profile(name, faults, moments, load, pace, isNew, true);
  }

  private Profile latencies(int disk, int server) {
    return with(
        new Pace(disk, server, pace.slowestCopying, pace.lastMillis, pace.diskTimeoutMillis));
  }

  private Profile copyingAtLeast(int bytesPerSecond) {
    return with(
        new Pace(
            pace.diskMicros,
            pace.serverMicros,
            bytesPerSecond,
            pace.lastMillis,
            pace.diskTimeoutMillis));
  }

  private Profile goingOn(int millis) {
    return with(
        new Pace(
            pace.diskMicros,
            pace.serverMicros,
            pace.slowestCopying,
            millis,
            pace.diskTimeoutMillis));
  }

  private Profile withDiskTimeout(int millis) {
    return with(
        new Pace(pace.diskMicros, pace.serverMicros, pace.slowestCopying, pace.lastMillis, millis));
  }

  @Override
  public String toString() {
    return name;
  }
}
