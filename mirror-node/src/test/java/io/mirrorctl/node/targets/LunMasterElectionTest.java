package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LogicalUnitProperties;
import io.mirrorctl.scsi.PortGroups;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NoOpLunStore;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** These tests use two heads, 1 and 2, of which head 1 is the preferred master. */
class LunMasterElectionTest {
  private static final UUID ARRAY = new UUID(1, 1);

  private long now;
  private final AtomicBoolean outOfThreads = new AtomicBoolean();

  /** An action that runs before the next task. */
  private final AtomicReference<Runnable> beforeNextTask = new AtomicReference<>(() -> {});

  private final Env env = env();
  private final LunMasterElection first = new LunMasterElection(1, this::heads, env);
  private final LunMasterElection second = new LunMasterElection(2, this::heads, env);
  private boolean firstIsUp = true;
  private boolean firstHasArray = true;
  private LunRecordAccessor state;
  private Map<UUID, LogicalUnitFactory.Unit> units;

  /** Returns an environment with the test's own clock, in which tasks complete immediately. */
  private Env env() {
    Env system = Env.system();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return now;
          }
        };
    return new Env(ticker, system.wallClock(), system.random(), this::execute, system.timer());
  }

  private void execute(Runnable task) {
    if (outOfThreads.getAndSet(false)) {
      throw new OutOfMemoryError("unable to create native thread");
    }
    beforeNextTask.getAndSet(() -> {}).run();
    task.run();
  }

  @BeforeEach
  void start() throws IOException {
    var disk = new SimDisk("disk", 1 << 20);
    var properties =
        new LogicalUnitProperties(ARRAY, "disk", 512, 4096, false, false, false, false);
    state = LunRecordAccessor.open(new NoOpLunStore(), 1, env);
    var logical = new LogicalUnit(disk, properties, state, env);
    units =
        Map.of(
            ARRAY,
            new LogicalUnitFactory.Unit(
                logical, state, PortGroups.SINGLE_HEAD, disk, Optional::empty, disk));
    runElections();
    assertThat(master()).contains(1);
    assertThat(state.record().roles().preferred()).contains(1);
    runElections();
  }

  private IscsiHeadsSnapshot heads() {
    return IscsiHeadsSnapshot.of(
        List.of(
            new IscsiHeadsSnapshot.Head(entry(1, firstHasArray), firstIsUp),
            new IscsiHeadsSnapshot.Head(entry(2, true), true)));
  }

  private static IscsiHeadRegistration entry(int group, boolean hasArray) {
    List<String> arrays = hasArray ? List.of(ARRAY.toString()) : List.of();
    return new IscsiHeadRegistration(
        group, "n" + group, group, List.of(), Optional.empty(), arrays, Map.of());
  }

  private Optional<Integer> master() {
    return state.record().roles().master().map(LunMasterAssignment.Master::group);
  }

  private void runElections() {
    if (firstIsUp) {
      first.checkMasters(units);
    }
    second.checkMasters(units);
  }

  private void advanceClock(Duration time) {
    now += time.toNanos();
    runElections();
  }

  @Test
  void theNextHeadImmediatelyTakesALunThatTheMasterCannotServe() {
    firstHasArray = false;
    runElections();
    assertThat(master()).contains(2);
  }

  @Test
  void aHeadWithAStaleViewDoesNotDisplaceANewMaster() throws Exception {
    IscsiHeadsSnapshot old = heads().withLiveness(incarnation -> incarnation == 1);
    var late = new LunMasterElection(2, () -> old, env);
    var back = new LunMasterAssignment.Master(1, 3); // The next incarnation of the head
    assertThat(
            first.changeAssignment(units.get(ARRAY), roles -> roles.withMaster(Optional.of(back))))
        .isEmpty();
    late.checkMasters(units);
    assertThat(master()).contains(1);
  }

  @Test
  void aHeadThatIsAboutToTakeTheLunLeavesItToAFasterHead() throws Exception {
    IscsiHeadsSnapshot alone =
        IscsiHeadsSnapshot.of(List.of(new IscsiHeadsSnapshot.Head(entry(2, true), true)));
    var late = new LunMasterElection(2, () -> alone, env);
    assertThat(
            first.changeAssignment(units.get(ARRAY), roles -> roles.withMaster(Optional.empty())))
        .isEmpty();
    beforeNextTask.set(() -> first.checkMasters(units));
    late.checkMasters(units);
    assertThat(master()).contains(1);
  }

  @Test
  void aHeadBecomesMasterOnceAThreadIsAvailable() {
    firstHasArray = false;
    outOfThreads.set(true);
    runElections();
    second.awaitElection(ARRAY);
    assertThat(master()).contains(2);
  }

  @Test
  void thePreferredHeadIsTheMasterAgainWhenItHasBeenBackForHalfAMinute() {
    firstIsUp = false;
    firstHasArray = false;
    runElections();
    assertThat(master()).contains(2);

    firstIsUp = true;
    advanceClock(Duration.ofSeconds(60)); // The head is back but does not have the array yet.
    firstHasArray = true;
    runElections();
    advanceClock(LunMasterElection.FAILBACK_DELAY.minusNanos(1));
    assertThat(master()).contains(2);
    advanceClock(Duration.ofNanos(1));
    assertThat(master()).contains(1);
  }

  @Test
  void aHeadThatResignedAsMasterDoesNotFailBackAutomatically() throws Exception {
    assertThat(first.handOver(ARRAY, units.get(ARRAY))).isEmpty();
    advanceClock(LunMasterElection.FAILBACK_DELAY.multipliedBy(2));
    assertThat(master()).contains(2);
    assertThat(first.failBack(ARRAY, units.get(ARRAY))).isEmpty();
    assertThat(master()).contains(1);
  }

  @Test
  void aReturnedHeadThatIsRelievedDoesNotFailBackUntilItHasBeenDownAgain() {
    for (boolean abstains : new boolean[] {true, false}) {
      firstHasArray = false;
      runElections();
      firstHasArray = true;
      runElections();
      if (abstains) {
        first.suppressFailback();
      }
      advanceClock(LunMasterElection.FAILBACK_DELAY);
      assertThat(master()).contains(abstains ? 2 : 1);
    }
  }

  @Test
  void aHeadThatIsPreferredAgainTakesTheLunAlthoughItResignedBefore() throws Exception {
    advanceClock(LunMasterElection.FAILBACK_DELAY);
    assertThat(first.handOver(ARRAY, units.get(ARRAY))).isEmpty();
    for (int preferred : new int[] {2, 1}) {
      assertThat(first.changeAssignment(units.get(ARRAY), roles -> roles.withPreferred(preferred)))
          .isEmpty();
      runElections();
    }
    assertThat(master()).contains(1);
  }

  private static IscsiHeadsSnapshot.Head linked(int group, long incarnation) {
    return new IscsiHeadsSnapshot.Head(
        new IscsiHeadRegistration(
            group,
            "n" + group,
            incarnation,
            List.of(),
            Optional.of("10.1.0.%d:3262".formatted(group)),
            List.of(ARRAY.toString()),
            Map.of()),
        true);
  }

  /** Returns the LUN in proxy mode, as served by the given head. */
  private LogicalUnitFactory.Unit proxied(int head, Supplier<IscsiHeadsSnapshot> heads) {
    var link = new ScsiCommandForwarder(_ -> Optional.empty(), env);
    var groups = new IscsiHeadPortGroups(ARRAY, IscsiTargetMultipathMode.PROXY, head, heads, link);
    LogicalUnitFactory.Unit old = units.get(ARRAY);
    return new LogicalUnitFactory.Unit(
        old.logical(), state, groups, old.medium(), Optional::empty, old.resources());
  }

  @Test
  void aHeadWithTheInterlinkTakesTheLunFromAMasterThatIsTheOnlyPath() throws Exception {
    IscsiHeadsSnapshot all =
        IscsiHeadsSnapshot.of(List.of(linked(1, 9), linked(2, 2), linked(3, 3)));
    IscsiHeadsSnapshot.Head youngest = all.all().get(1);
    var third = new LunMasterElection(3, () -> all, env);
    Map<UUID, LogicalUnitFactory.Unit> lun = Map.of(ARRAY, proxied(3, () -> all));
    assertThat(
            first.changeAssignment(
                units.get(ARRAY), roles -> roles.withMaster(Optional.of(youngest.asMaster()))))
        .isEmpty();
    third.checkMasters(lun);
    now += LunMasterElection.FAILBACK_DELAY.toNanos() - 1;
    third.checkMasters(lun);
    assertThat(master()).contains(1);
    now++;
    third.checkMasters(lun);
    assertThat(master()).contains(3);
  }

  @Test
  void thePreferredHeadDoesNotBecomeTheOnlyPathWhileTheInterlinkConnectsOthers() throws Exception {
    firstIsUp = false;
    firstHasArray = false;
    runElections();
    assertThat(master()).contains(2);

    var all =
        new AtomicReference<>(
            IscsiHeadsSnapshot.of(List.of(linked(1, 9), linked(2, 2), linked(3, 3))));
    var back = new LunMasterElection(1, all::get, env);
    LogicalUnitFactory.Unit unit = proxied(1, all::get);
    back.checkMasters(Map.of(ARRAY, unit));
    now += LunMasterElection.FAILBACK_DELAY.multipliedBy(2).toNanos();
    back.checkMasters(Map.of(ARRAY, unit));
    assertThat(back.failBack(ARRAY, unit).orElse("")).contains("the only path");
    assertThat(master()).contains(2);

    all.set(all.get().withLiveness(incarnation -> incarnation == 3));
    back.checkMasters(Map.of(ARRAY, unit));
    assertThat(master()).contains(1);
  }
}
