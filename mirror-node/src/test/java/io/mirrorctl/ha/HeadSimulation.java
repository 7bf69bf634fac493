package io.mirrorctl.ha;

import com.google.common.collect.ImmutableMap;
import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.SimulatedUnit;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.LunRecordCodec;
import io.mirrorctl.scsi.state.ModePageSettings;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.Reservations;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.random.RandomGenerator;

/**
 * A seeded simulation of a cluster whose nodes serve one LUN together. Initiators write, register
 * and preempt each other through any head. Heads are paused, killed and disconnected, mostly while
 * they make a change, and the link between two heads stalls or breaks. Heads pass range locks to
 * each other, and forward requests to the head that holds the range. The LUN record is occasionally
 * removed, and an operator accepts any resulting loss. The simulation throws if an invariant is
 * violated.
 */
final class HeadSimulation {
  private static final int INITIATORS = 4;
  private static final Duration FAULT_PERIOD = Duration.ofSeconds(40);
  private static final Duration SESSIONS = Duration.ofSeconds(30);
  private static final Duration RECOVERY_TIMEOUT = Duration.ofMinutes(3);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(300);

  /** The target modes, which successive runs use in turn. */
  private static final List<IscsiTargetMultipathMode> MODES =
      List.of(
          IscsiTargetMultipathMode.PROXY,
          IscsiTargetMultipathMode.ACTIVE_ACTIVE,
          IscsiTargetMultipathMode.ACTIVE_STANDBY,
          IscsiTargetMultipathMode.BALANCED,
          IscsiTargetMultipathMode.ACTIVE_UNAVAILABLE);

  private final Simulation simulation;
  private final SplittableRandom random;
  private final SimulatedZooKeeper servers;
  private final SimulatedArray array;
  private final List<SimulatedHead> heads = new ArrayList<>();
  private final Map<Long, LunRecord> records = new HashMap<>();
  private final int nodes;
  private final boolean calm;
  private final IscsiTargetMultipathMode mode;
  private final HostBlocks blocks;
  private final SimulatedHosts hosts;
  private final HeadResponseChecker answers = new HeadResponseChecker();

  /** The number of times the record was created. Its versions restart each time. */
  private int recordCreations;

  private int ambushes;
  private long answered;
  private long sessions;
  private boolean ending;

  /** The numbers of completed commands and changes. */
  private int writes;

  private int changes;

  /**
   * Creates a run.
   *
   * @param calm whether only link faults are injected, in which case no other cause may produce
   *     BUSY and the master must not change
   */
  HeadSimulation(long seed, boolean calm) {
    this.calm = calm;
    simulation = new Simulation(seed);
    random = simulation.random();
    servers = new SimulatedZooKeeper(simulation);
    array = new SimulatedArray(simulation);
    mode = MODES.get((int) (seed % MODES.size()));
    nodes = random.nextInt(2, 4);
    blocks =
        new HostBlocks(simulation, array, this::number, SimulatedUnit.hasOneWriter(mode), calm);
    hosts = new SimulatedHosts(simulation, heads, blocks);
    ambushes = calm ? 0 : random.nextInt(6);
    servers.onCommit(this::ambush);
    servers.onCommit(this::follow);
  }

  void run() {
    for (int number = 1; number <= nodes; number++) {
      start(number);
    }
    for (int i = 0; !calm && i < random.nextInt(1, 8); i++) {
      simulation.after(Duration.ofSeconds(10).plus(below(FAULT_PERIOD)), () -> injectFault(any()));
    }
    if (calm) {
      simulation.after(Duration.ofSeconds(10).plus(below(FAULT_PERIOD)), this::removeAgainAndAgain);
    }
    acceptLosses();
    var links = new HeadLinks(simulation, heads);
    links.maintain();
    simulation.run(FAULT_PERIOD.plusSeconds(10));
    links.stopFaults();
    blocks.stopFaults();
    ambushes = 0;
    servers.start();
    heads.forEach(head -> {
      head.node.restore();
      head.node.resume();
    });
    simulation.run(SESSIONS); // Nodes whose sessions have expired now find out.
    check(
        simulation.runUntil(this::allServe, RECOVERY_TIMEOUT),
        "%d of %d heads serve in the end",
        up(),
        nodes);
    hosts.resetCounts();
    int ways = SimulatedUnit.writers(mode, nodes);
    check(
        simulation.runUntil(() -> hosts.haveWritten(ways), RECOVERY_TIMEOUT),
        "in mode %s hosts cannot write by %d heads in the end",
        mode,
        ways);
    ending = true;
    List<SimulatedHead> last = heads.stream().filter(SimulatedHead::isUp).toList();
    for (SimulatedHead head : last) {
      var change = head.begin(() -> changeAtLast(head));
      check(
          simulation.runUntil(change::isDone, RECOVERY_TIMEOUT),
          "%s cannot change the record in the end",
          head);
      for (SimulatedHead other : last) {
        var recordRead = other.begin(() -> readLunRecord(other));
        check(
            simulation.runUntil(recordRead::isDone, RECOVERY_TIMEOUT),
            "%s lets nobody in at the end",
            other);
      }
    }
    blocks.untried().ifPresent(counts -> check(false, "%s", counts));
    check(
        writes > 0 && changes > 0 && answers.compared() > 0,
        "%d writes, %d changes, and %d answers to compare",
        writes,
        changes,
        answers.compared());
  }

  private long up() {
    return heads.stream().filter(SimulatedHead::isUp).count();
  }

  private boolean allServe() {
    return up() == nodes;
  }

  @FormatMethod
  private void check(boolean holds, @FormatString String message, Object... args) {
    if (!holds) {
      throw new AssertionError("%s: %s".formatted(simulation, message.formatted(args)));
    }
  }

  private Duration below(Duration limit) {
    return Duration.ofNanos(random.nextLong(limit.toNanos()));
  }

  private SimulatedHead any() {
    return heads.get(random.nextInt(heads.size()));
  }

  // ---- Heads

  private void start(int number) {
    var head = new SimulatedHead(simulation, servers, array, number);
    heads.add(head);
    var _ = head.begin(() -> serve(head));
    watch(head);
  }

  private Void serve(SimulatedHead head) {
    try {
      head.join();
      if (recordCreations == 0) {
        head.map();
      }
      head.openGate();
      head.serve(mode, hosts.disk(head));
    } catch (IOException e) {
      check(!calm, "%s does not get in: %s", head, e);
      head.node.kill(); // The process exits, and a new one starts.
      return null;
    }
    head.state.addListener((old, now) -> changed(head, old, now));
    knows(head, head.state.record());
    var _ = head.begin(() -> lead(head));
    var _ = head.begin(() -> compareResponses(head));
    for (int i = 0; i < INITIATORS; i++) {
      int initiator = i;
      var _ = head.begin(() -> work(head, initiator));
    }
    return null;
  }

  private Void lead(SimulatedHead head) throws InterruptedException {
    while (!head.isOver()) {
      try {
        head.unit.refresh();
      } catch (IOException e) {
        // The servers are unreachable, or this node has left the cluster.
        check(!calm, "%s: %s", head, e);
      }
      head.env.sleep(POLL_INTERVAL);
    }
    return null;
  }

  private Void compareResponses(SimulatedHead head) throws InterruptedException {
    while (!head.isOver() && !ending) {
      answers.differences(head).ifPresent(found -> check(false, "%s", found));
      head.env.sleep(Duration.ofMillis(env(head).nextInt(1000)));
    }
    return null;
  }

  /** Starts a new incarnation when the given one has ended. */
  private void watch(SimulatedHead head) {
    simulation.after(
        Duration.ofSeconds(3),
        () -> {
          if (head.isOver()) {
            start(head.number);
          } else {
            watch(head);
          }
        });
  }

  /**
   * Removes the record repeatedly. This has no visible effect, because all heads know the record.
   */
  private void removeAgainAndAgain() {
    removeRecord();
    simulation.after(below(FAULT_PERIOD), this::removeAgainAndAgain);
  }

  /** Simulates an operator who removes the record by mistake. */
  private void removeRecord() {
    SimulatedHead head = any();
    String name = SimulatedHead.ARRAY.toString();
    var _ =
        head.begin(() -> {
          Optional<ClusterTextRecord> record =
              Await.uninterruptibly(head.gates.luns().read(name), "looking for the record");
          return Await.uninterruptibly(
              head.gates.luns().remove(name, record.orElseThrow().version()),
              "removing the record");
        });
  }

  private void acceptLosses() {
    simulation.after(below(Duration.ofSeconds(10)), this::acceptLosses);
    heads.stream()
        .filter(head -> head.isUp() && head.state.isLost())
        .findFirst()
        .ifPresent(head -> {
          var _ =
              head.begin(() -> {
                head.state
                    .replaceLostRecord(); // This is refused while another head may know the record.
                return null;
              });
        });
  }

  /** Tracks the changes of the record in the cluster's store. */
  private void follow(SimulatedZooKeeper.Commit done) {
    for (StoreOp op : done.ops()) {
      switch (op) {
        case StoreOp.Create(String path, Bytes data, StoreOp.Lifetime _) when isOfLun(path) ->
            onRecordStored(data.text());
        case StoreOp.Put(String path, Bytes data, int _) when isOfLun(path) ->
            onRecordStored(data.text());
        default -> {}
      }
    }
  }

  private static boolean isOfLun(String path) {
    return path.startsWith("/luns/");
  }

  private void onRecordStored(String text) {
    LunRecord record;
    try {
      record = LunRecordCodec.decode(text.substring(text.indexOf('\n') + 1));
    } catch (IOException e) {
      throw new AssertionError(e);
    }
    if (record.equals(LunRecord.initial(SimulatedHead.IDENTITY))) {
      recordCreations++;
      answers.forget();
      heads.stream()
          .filter(head -> head.isUp() && head.state.isServed() && head.gates.hasLease())
          .forEach(head -> check(false, "%s serves a LUN whose record is made anew", head));
    }
    saw("the cluster", record);
  }

  /** Returns a sequence number that orders records, even across a loss of the record. */
  private long number(LunRecord record) {
    return recordCreations * 1_000_000L + record.version();
  }

  private void injectFault(SimulatedHead head) {
    switch (random.nextInt(6)) {
      case 0, 1 -> head.node.kill();
      case 2 -> {
        head.node.pause();
        simulation.after(below(Duration.ofSeconds(25)), head.node::resume);
      }
      case 3 -> {
        head.node.cut();
        simulation.after(below(Duration.ofSeconds(20)), head.node::restore);
      }
      case 4 -> {
        servers.stop();
        simulation.after(below(Duration.ofSeconds(10)), servers::start);
      }
      default -> {
        if (head.store() != null) {
          SimulatedStoreClient.CommitOutcome[] fates = SimulatedStoreClient.CommitOutcome.values();
          head.store().dropResponse(random.nextInt(1, 4), fates[random.nextInt(fates.length)]);
        }
      }
    }
  }

  /**
   * Injects faults into a head at the moment it changes the LUN, more often than they would occur
   * at random.
   */
  private void ambush(SimulatedZooKeeper.Commit done) {
    boolean isOfTheLun =
        done.ops().stream().anyMatch(op -> isOfLun(op.path()) || op.path().contains("/locks/lun-"));
    if (ambushes > 0 && isOfTheLun && random.nextInt(200) == 0) {
      heads.stream()
          .filter(head -> head.store() != null && head.store().sessionId() == done.session())
          .findFirst()
          .ifPresent(head -> {
            ambushes--;
            simulation.after(below(Duration.ofMillis(5)), () -> injectFault(head));
            if (random.nextBoolean()) {
              simulation.after(below(Duration.ofSeconds(2)), this::removeRecord);
            }
          });
    }
  }

  // ---- State known to the heads

  private void changed(SimulatedHead head, LunRecord old, LunRecord now) {
    boolean isLoss = !calm && now.equals(LunRecord.initial(SimulatedHead.IDENTITY));
    check(
        isLoss || now.version() == old.version() + 1,
        "%s hears of version %d after %d",
        head,
        now.version(),
        old.version());
    Optional<LunMasterAssignment.Master> master = old.roles().master();
    check(
        !calm || isNew() || master.equals(now.roles().master()),
        "the master is %s instead of %s, and all heads are well",
        now.roles().master(),
        master);
    knows(head, now);
  }

  /**
   * A head without a lease may have missed a loss of the record, after which the versions
   * restarted.
   */
  private void knows(SimulatedHead head, LunRecord record) {
    if (head.gates.hasLease() || !records.containsValue(record)) {
      saw(head, record);
    }
  }

  /** Returns whether the preferred head might not be the master of the LUN yet. */
  private boolean isNew() {
    return simulation.time().compareTo(Duration.ofSeconds(35)) < 0;
  }

  private void saw(Object who, LunRecord now) {
    LunRecord known = records.putIfAbsent(number(now), now);
    check(
        known == null || known.equals(now),
        "%s knows version %d as %s, others as %s",
        who,
        now.version(),
        now,
        known);
  }

  // ---- Initiators

  private static Registrant registrant(int initiator) {
    return new Registrant(
        new InitiatorPort("iqn.2026-01.org.example:i" + initiator, initiator),
        new TargetPort("iqn.2026-01.org.example:disks", 1));
  }

  private Change by(SimulatedHead head, Cause cause, int initiator) {
    return new Change(
        cause,
        Optional.of(new NexusSession(registrant(initiator), head.incarnation(), ++sessions)));
  }

  private Void work(SimulatedHead head, int initiator) throws InterruptedException {
    while (!head.isOver() && !ending) {
      try {
        switch (env(head).nextInt(10)) {
          case 0 -> {
            boolean isOfModes = env(head).nextInt(4) == 0;
            var _ = isOfModes ? selectModes(head, initiator) : register(head, initiator);
          }
          case 1 -> preempt(head, env(head).nextInt(INITIATORS));
          case 2 -> readLunRecord(head);
          default -> write(head, initiator);
        }
      } catch (ScsiStatusException e) {
        check(!calm, "%s refuses without a cause: %s", head, e.getMessage());
      }
      head.env.sleep(Duration.ofMillis(env(head).nextInt(200)));
    }
    return null;
  }

  private static RandomGenerator env(SimulatedHead head) {
    return head.env.random();
  }

  private void write(SimulatedHead head, int initiator)
      throws ScsiStatusException, InterruptedException {
    long before = answered;
    LunRecord record = head.state.enter();
    long number = number(record);
    boolean lost = head.state.isLost();
    try {
      if (record.reservations().isRegistered(registrant(initiator))
          && head.membership.lease().isValid()) {
        boolean slow = !calm && env(head).nextInt(300) == 0;
        Duration takes = Duration.ofMillis(env(head).nextInt(slow ? 9000 : 20));
        Await.uninterruptibly(array.write(head.node, head.incarnation(), number, takes), "writing");
        writes++;
      }
    } catch (IOException e) {
      throw new AssertionError(e);
    } finally {
      head.state.leave();
    }
    if (!lost) {
      answer(head, record, number, before);
    }
  }

  private LunRecord readLunRecord(SimulatedHead head)
      throws ScsiStatusException, InterruptedException {
    long before = answered;
    LunRecord record = head.state.enter();
    long number = number(record);
    boolean lost = head.state.isLost();
    try {
      head.env.sleep(Duration.ofMillis(env(head).nextInt(3)));
    } finally {
      head.state.leave();
    }
    if (!lost) {
      answer(head, record, number, before);
    }
    return record;
  }

  /** Checks a response to an initiator that was based on this record. */
  private void answer(SimulatedHead head, LunRecord record, long number, long before) {
    if (head.gates.hasLease()) {
      saw(head, record);
      check(
          number >= before,
          "%s answers by version %d, and %d was answered before it was asked",
          head,
          number,
          before);
    }
  }

  private LunRecord register(SimulatedHead head, int initiator)
      throws ScsiStatusException, InterruptedException {
    return changeKeys(
        head,
        by(head, Cause.REGISTER, initiator),
        keys -> keys.put(registrant(initiator), 1L + initiator));
  }

  private LunRecord selectModes(SimulatedHead head, int initiator)
      throws ScsiStatusException, InterruptedException {
    var modes = new ModePageSettings(env(head).nextBoolean(), false);
    return change(
        head, by(head, Cause.MODES, initiator), record -> record.with(modes, record.savedModes()));
  }

  private LunRecord preempt(SimulatedHead head, int victim)
      throws ScsiStatusException, InterruptedException {
    return changeKeys(
        head,
        by(head, Cause.PREEMPT, (victim + 1) % INITIATORS),
        keys -> keys.remove(registrant(victim)));
  }

  private LunRecord changeAtLast(SimulatedHead head) throws InterruptedException {
    while (true) {
      try {
        return preempt(head, head.env.random().nextInt(INITIATORS));
      } catch (ScsiStatusException e) {
        head.env.sleep(Duration.ofMillis(100)); // A takeover of dead nodes is in progress.
      }
    }
  }

  private interface KeyChange {
    void change(Map<Registrant, Long> keys);
  }

  private LunRecord changeKeys(SimulatedHead head, Change why, KeyChange change)
      throws ScsiStatusException, InterruptedException {
    return change(
        head,
        why,
        record -> {
          var keys = new LinkedHashMap<>(record.reservations().keys());
          change.change(keys);
          return keys.equals(record.reservations().keys())
              ? record
              : record.with(
                  new Reservations(
                      record.reservations().generation() + 1,
                      ImmutableMap.copyOf(keys),
                      Optional.empty()));
        });
  }

  private LunRecord change(SimulatedHead head, Change why, LunRecordAccessor.Transition to)
      throws ScsiStatusException, InterruptedException {
    long before = answered;
    LunRecord now = head.state.change(why, to);
    if (head.gates.hasLease() && !head.state.isLost()) {
      long number = number(now);
      answer(head, now, number, before);
      array
          .inFlight()
          .forEach(write ->
              check(
                  write.version() >= number,
                  "%s answers a change to version %d while %s is under way",
                  head,
                  number,
                  write));
      answered = Math.max(answered, number);
      changes++;
    }
    return now;
  }
}
