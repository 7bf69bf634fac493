package io.mirrorctl.node.targets;

import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Strings;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.SharedRecords;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.ha.RealMember;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.scsi.InitiatorPort;
import io.mirrorctl.scsi.LunRecord;
import io.mirrorctl.scsi.LunState;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.Refusal;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.ScsiResult;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

@Tag("safety")
class JointTargetsTest {
  private static final String A = "iqn.2026-01.com.example:a";
  private static final String B = "iqn.2026-01.com.example:b";
  private static final String HOST = "iqn.2026-01.com.example:host";

  private static final int LONGEST_NAME = 223;
  private static final String READY = "00 00000000 00";
  static final String WRITE = "2a 00 00000000 00 0001 00";

  private static final ScsiCommand.Caller PATIENT =
      new ScsiCommand.Caller() {
        @Override
        public boolean mayBegin() {
          return true;
        }

        @Override
        public long countsFor() {
          return Long.MAX_VALUE;
        }

        @Override
        public long mayWaitFor() {
          return Long.MAX_VALUE;
        }

        @Override
        public void ended(@Nullable ScsiResult result) {
          throw new AssertionError("executed commands end by returning");
        }
      };

  @TempDir private Path directory;

  /** Any array is there. */
  static final class Arrays implements LunArrays {
    /** The names of those that LUNs have in use. */
    private final List<String> used = new CopyOnWriteArrayList<>();

    private final KeptCards cards = new KeptCards("cluster c");

    /** So often one that is looked at is not there yet. */
    private final AtomicInteger away = new AtomicInteger();

    @Override
    public Found find(String array) {
      return new Found(new UUID(1, array.hashCode()), 512, 4096, true, false, true);
    }

    @Override
    public BlockDevice medium(
        TargetRecord.Lun lun, boolean ordered, Optional<Admission> admission) {
      String name = lun.array();
      used.add(name);
      return new ForwardingDevice(new SimDisk(name, 1 << 20)) {
        @Override
        public long sizeBytes() {
          return away.getAndUpdate(left -> Math.max(0, left - 1)) > 0 ? 0 : super.sizeBytes();
        }

        @Override
        public void close() {
          used.remove(name);
        }
      };
    }

    @Override
    public LunCards cards() {
      return cards;
    }

    @Override
    public void claim(UUID array) {}

    @Override
    public void claimEverywhere(UUID array) {}

    @Override
    public List<String> claimElsewhere(UUID array) {
      return List.of();
    }

    @Override
    public void keepAtomicWrites(UUID array, boolean keeps, boolean force) {}

    @Override
    public void release(UUID array) {}
  }

  private static final class Unheard implements LoginReport {
    @Override
    public void refused(String initiator, String message) {}

    @Override
    public void lost(String initiator, String message) {}
  }

  /** A node that serves targets together with others. */
  static final class Node implements AutoCloseable {
    private final RealMember member;
    final Arrays arrays = new Arrays();
    final SharedTargets store;
    private final SharedRecords luns;
    final HeadGates gates;
    final NodeTargets targets;
    private final JointTargets joint;

    /** What happens as soon as initiators can come. */
    private Runnable opened = () -> {};

    Node(EmbeddedZooKeeper server, int number) throws IOException {
      this(server, number, true);
    }

    Node(EmbeddedZooKeeper server, int number, boolean begins) throws IOException {
      member = new RealMember(server, "/targets-of-heads", number);
      Lockspace.Node node = member.node();
      store = new SharedTargets(node);
      luns = new SharedRecords(node, "luns");
      gates = HeadGates.join(node, member.membership(), Map.of());
      targets = new NodeTargets("n" + number, arrays, new Unheard(), Env.system());
      joint =
          targets.join(
              gates,
              store,
              number,
              new JointTargets.Door() {
                @Override
                public void open(Consumer<List<Endpoint>> shows) {
                  shows.accept(List.of(new Endpoint.Tcp("10.0.0." + number, 3260)));
                  opened.run();
                }

                @Override
                public void close() {}
              },
              new HeadLink.Setup(
                  Optional.empty(), new UUID(5, 6), Duration.ofSeconds(15), Duration.ofSeconds(1)));
      if (begins) {
        joint.begin();
      }
    }

    void create(String target) throws IOException {
      var _ =
          targets.change(new TargetChange.Create(target, Optional.of(TargetMode.ACTIVE_ACTIVE)));
    }

    void map(String target, String array) throws IOException {
      var _ = targets.change(new TargetChange.Map(target, array));
    }

    void follow() {
      try {
        targets.follow(store);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }

    TargetRecord record(String target) {
      return joint.served().find(target).orElseThrow().record();
    }

    @Override
    public void close() {
      joint.turn().end();
      member.close();
    }
  }

  @Test
  void anArrayThatHasGoneToAnotherTargetMeanwhileIsOneLun() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var node = new Node(server, 1)) {
      node.create(A);
      node.create(B);
      node.map(B, "vol");
      TargetRecord.Lun lun = node.record(B).luns().getFirst();

      // what another head has done, of which this one hears at the end
      node.store.put(node.record(B).without(lun));
      node.store.put(node.record(A).with(lun));
      node.targets.follow(node.store);

      assertThat(node.arrays.used).containsExactly("vol");
      assertThat(node.joint.served().units()).hasSize(1);
      assertThat(node.record(A).luns()).containsExactly(lun);
      assertThat(node.record(B).luns()).isEmpty();
    }
  }

  @Test
  void aTargetWithALunThatCannotBeServedKeepsNothing() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var node = new Node(server, 1)) {
      node.create(A);
      node.map(A, "vol");
      node.map(A, "bad");
      TargetRecord record = node.record(A);
      node.store.remove(A);
      node.targets.follow(node.store);
      assertThat(node.arrays.used).isEmpty();

      node.store.put(record);
      UUID bad = node.arrays.find("bad").uuid();
      node.store.removeLun(bad);
      var _ =
          Await.answer(
              node.luns.put(bad.toString(), "of another release", OptionalInt.empty()), "writing");
      assertThatThrownBy(() -> node.targets.follow(node.store)).isInstanceOf(IOException.class);
      assertThat(node.arrays.used).isEmpty();
    }
  }

  @Test
  void aTargetIsNotDeletedWhileAnInitiatorIsConnectedToItAtAnotherNode() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var here = new Node(server, 1);
        var there = new Node(server, 2)) {
      here.create(A);
      var _ = here.targets.change(new TargetChange.Allow(A, HOST));
      Nexus session = there.targets.logins().connect(A, new InitiatorPort(HOST, 1), 2, () -> {});
      there.joint.look();
      assertThatThrownBy(() -> here.targets.change(new TargetChange.Delete(A)))
          .hasMessageContaining("is not deleted, as " + HOST + " (at n2) may be using it");

      session.close();
      there.joint.look();
      assertThat(here.targets.change(new TargetChange.Delete(A))).isEqualTo(A + " is deleted");
      assertThat(there.joint.served().all()).isEmpty();
    }
  }

  private static String state(Node node) {
    return node.joint.status().luns().stream()
        .map(lun -> "%s %s".formatted(lun.array(), lun.trouble().isPresent() ? "lost" : "served"))
        .collect(joining(", "));
  }

  private static LunState unit(Node node, String array) {
    return node.joint.served().units().get(node.arrays.find(array).uuid()).state();
  }

  @Test
  void aRecordThatIsRemovedWhileAHeadKnowsItIsWrittenAgain() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var node = new Node(server, 1);
        var other = new Node(server, 2)) {
      node.create(A);
      node.map(A, "vol");
      UUID array = node.arrays.find("vol").uuid();
      assertThat(isMaster(node, array)).as("who maps an array leads it").isTrue();
      other.follow();

      node.store.removeLun(array);
      reset(unit(node, "vol"));
      reset(unit(other, "vol"));
      node.store.removeLun(array);
      until(() -> hasRecord(node, array));

      reset(unit(other, "vol"));
      reset(unit(node, "vol"));
      until(() -> unit(node, "vol").record().equals(unit(other, "vol").record()));
      assertThatThrownBy(() -> node.targets.renew("vol")).hasMessageContaining("are not lost");
    }
  }

  static boolean hasRecord(Node node, UUID array) {
    try {
      return node.store.luns().contains(array);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  @Test
  void aLunWhoseRecordIsLostIsRefusedByAllHeadsUntilAnOperatorAcceptsThat() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory))) {
      UUID array;
      try (var last = new Node(server, 1)) {
        last.create(A);
        last.map(A, "good");
        last.map(A, "vol");
        var _ = last.targets.change(new TargetChange.Allow(A, TargetChange.ANY));
        array = last.arrays.find("vol").uuid();
        last.targets.leave();
        last.store.removeLun(array);
      }
      try (var one = new Node(server, 2);
          var two = new Node(server, 3)) {
        until(one.joint::isReady); // which waits for no operator
        assertThat(state(one)).isEqualTo("good served, vol lost");
        assertThat(state(two)).isEqualTo("good served, vol lost");
        Nexus session = one.targets.logins().connect(A, new InitiatorPort(HOST, 1), 2, () -> {});
        until(() -> outcome(session, 0, READY).equals("GOOD"));
        assertThat(outcome(session, 1, READY)).as("unavailable").isEqualTo("2/040c");
        assertThat(outcome(session, 1, WRITE)).isEqualTo("2/040c");
        assertThatThrownBy(() -> reset(unit(one, "vol"))).isInstanceOf(Refusal.class);
        one.follow();
        assertThatThrownBy(() -> one.targets.prefer("vol", "n3")).hasMessageContaining("lost");
        assertThat(hasRecord(one, array)).as("nobody has accepted it").isFalse();

        assertThat(two.targets.renew("vol"))
            .isEqualTo("vol is served again, with nothing reserved");

        until(() -> state(one).equals("good served, vol served"));
        until(() -> {
          look(one);
          look(two);
          one.follow();
          return outcome(session, 1, READY).equals("GOOD");
        });
        reset(unit(one, "vol"));
        reset(unit(two, "vol"));
      }
    }
  }

  @Test
  void aLunIsRefusedOnceItsRecordIsRemovedAsTheHeadDiesThatAloneKnewIt() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var node = new Node(server, 1);
        var other = new Node(server, 2)) {
      node.create(A);
      node.map(A, "vol");
      var _ = node.targets.change(new TargetChange.Allow(A, TargetChange.ANY));
      other.follow();
      Nexus session = other.targets.logins().connect(A, new InitiatorPort(HOST, 1), 2, () -> {});
      until(() -> outcome(session, 0, WRITE).equals("GOOD"));

      unit(node, "vol").listen((_, _) -> node.member.close()); // the record is written by then
      assertThatThrownBy(() -> reset(unit(node, "vol"))).isInstanceOf(Refusal.class);
      other.store.removeLun(node.arrays.find("vol").uuid());
      until(() -> unit(other, "vol").isLost());
      assertThat(outcome(session, 0, WRITE)).as("at once").isEqualTo("2/040c");

      assertThat(other.targets.renew("vol")).contains("served again");
      until(() -> {
        look(other);
        return outcome(session, 0, WRITE).equals("GOOD");
      });
    }
  }

  private static void look(Node node) {
    try {
      node.joint.look();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** ZooKeeper takes no texts of any length. */
  @Test
  void whoRegistersWhenTheRecordIsFullIsToldSoAndTheOthersGoOn() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var node = new Node(server, 1)) {
      String target = Strings.padEnd(A, LONGEST_NAME, '-');
      node.create(target);
      node.map(target, "vol");
      var _ = node.targets.change(new TargetChange.Allow(target, TargetChange.ANY));
      UUID array = node.arrays.find("vol").uuid();
      assertThat(isMaster(node, array)).as("who maps an array leads it").isTrue();
      var sessions = new ArrayList<Nexus>();
      String end = "GOOD";
      while (end.equals("GOOD")) {
        String host = Strings.padEnd("%s%03d".formatted(HOST, sessions.size()), LONGEST_NAME, '-');
        Nexus session =
            node.targets.logins().connect(target, new InitiatorPort(host, 1), 1, () -> {});
        sessions.add(session);
        end =
            outcome(session, "5f 00 00 0000 00000018 00", "00".repeat(15) + "07" + "00".repeat(8));
      }
      assertThat(end).isEqualTo("5/5504");
      assertThat(sessions).hasSizeBetween(100, 256);

      String byKey = "00".repeat(7) + "07" + "00".repeat(16);
      Nexus first = sessions.getFirst();
      assertThat(outcome(first, "5f 01 05 0000 00000018 00", byKey)).isEqualTo("GOOD");
      assertThat(outcome(first, "5f 00 00 0000 00000018 00", byKey)).as("leaves").isEqualTo("GOOD");
    }
  }

  @Test
  void whoComesWhenAHeadHasJustOpenedFindsTheTargetAndItsDisk() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var first = new Node(server, 1);
        var next = new Node(server, 2, false)) {
      first.create(A);
      first.map(A, "vol");
      var _ = first.targets.change(new TargetChange.Allow(A, TargetChange.ANY));
      Nexus session = next.targets.logins().connect(A, new InitiatorPort(HOST, 1), 2, () -> {});
      var seen = new ArrayList<String>();
      next.opened =
          () -> {
            next.targets.logins().offersFor(HOST).forEach(offer -> seen.add(offer.target()));
            seen.add(outcome(session, 0, WRITE));
          };

      next.joint.begin();

      assertThat(seen).containsExactly(A, "GOOD");
    }
  }

  static String outcome(Nexus session, int lun, String cdb) {
    return outcome(session, lun, cdb, "00".repeat(512));
  }

  private static String outcome(Nexus session, String cdb, String data) {
    return outcome(session, 0, cdb, data);
  }

  /** How a command with data ends, once the initiator has heard all that there is to hear. */
  static String outcome(Nexus session, int lun, String cdb, String data) {
    ByteBuffer list = ByteBuffer.wrap(HexFormat.of().parseHex(data));
    while (true) {
      ScsiCommand command =
          session.take((long) lun << 48, HexFormat.of().parseHex(cdb.replace(" ", "")));
      ScsiResult result = command.execute(command.takes() == 0 ? null : list.rewind(), PATIENT);
      ByteBuffer sense = result.sense();
      if (sense == null) {
        return result.status().name();
      }
      String text = "%x/%04x".formatted(sense.get(2) & 0xf, sense.getShort(12));
      if (!text.startsWith("6/")) {
        return text;
      }
    }
  }

  private static void reset(LunState state) throws Exception {
    var _ = state.change(new LunRecord.Change(LunRecord.Cause.RESET, Optional.empty()), now -> now);
  }

  private static boolean isMaster(Node node, UUID array) {
    LunRecord record = node.joint.served().units().get(array).state().record();
    return node.joint.heads().master(record.roles(), array).isPresent();
  }

  @Test
  void whoMapsAnArrayLeadsItHoweverSoonOthersHearOfIt() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var there = new Node(server, 1); // would be the first to take what has no master
        var here = new Node(server, 2)) {
      here.create(A);
      var done = new AtomicBoolean();
      CompletableFuture<Void> hearing =
          CompletableFuture.runAsync(() -> {
            while (!done.get()) {
              there.follow();
            }
          });
      for (int i = 0; i < 10; i++) {
        here.map(A, "vol" + i);
      }
      done.set(true);
      hearing.join();
      assertThat(here.joint.status().luns())
          .hasSize(10)
          .allMatch(lun -> lun.master().equals(Optional.of("n2")));
    }
  }

  /** Another head may have it sooner. */
  @Test
  void whoMapsAnArrayLeadsItAlsoWhileItIsTakenOverFromADeadNode() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var node = new Node(server, 1)) {
      node.create(A);
      node.arrays.away.set(10);
      node.map(A, "vol");
      assertThat(isMaster(node, node.arrays.find("vol").uuid())).isTrue();
    }
  }

  @Test
  void aHeadThatHasStoppedIsNotMadeTheMaster() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var here = new Node(server, 1);
        var there = new Node(server, 2)) {
      here.create(A);
      here.map(A, "vol");
      there.follow();
      there.targets.leave();
      here.follow();
      assertThatThrownBy(here.targets::failOver)
          .hasMessage("n1 is still the master of vol: no other node has it in use");
      assertThat(here.joint.heads().names()).containsExactly("n1");
    }
  }

  /** Nothing that others tell comes by itself here. */
  @Test
  void aCommandGoesByWhatOtherHeadsHaveToldBefore() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var here = new Node(server, 1);
        var there = new Node(server, 2)) {
      here.create(A);
      here.map(A, "vol");
      assertThat(here.targets.failOver()).isEqualTo("n1 is not the master of vol any more");
      there.targets.leave();
      there.gates.close();
      assertThat(here.targets.forget("n2")).contains("n2 is forgotten");
    }
  }

  @Test
  void aHeadThatStopsWaitsForTheDisksOfAllLunsAtOnce() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var here = new Node(server, 1);
        var there = new Node(server, 2)) {
      here.create(A);
      here.map(A, "one");
      here.map(A, "two");
      for (UUID array : here.joint.served().units().keySet()) {
        assertThat(isMaster(here, array)).isTrue();
      }
      there.joint.look();
      here.targets.follow(here.store);
      List<LunState> busy =
          there.joint.served().units().values().stream().map(UnitSource.Unit::state).toList();
      for (LunState state : busy) {
        LunRecord _ = state.enter();
      }
      var stop = CompletableFuture.runAsync(here.joint::handOver);
      until(() -> busy.stream().allMatch(JointTargetsTest::isWanted));
      busy.forEach(LunState::leave);
      stop.join();
      assertThat(here.joint.status().luns())
          .hasSize(2)
          .allMatch(lun -> lun.master().equals(Optional.of("n2")));
    }
  }

  @Test
  void aHeadThatDiesBeforeItBecomesTheMasterIsNotTakenForIt() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var here = new Node(server, 1)) {
      var answer = new FutureTask<>(here.targets::failOver);
      try (var there = new Node(server, 2)) {
        here.create(A);
        here.map(A, "vol");
        there.joint.look();
        here.targets.follow(here.store);
        LunState busy = there.joint.served().units().values().iterator().next().state();
        LunRecord _ = busy.enter();
        Thread _ = Thread.ofVirtual().start(answer);
        until(() -> isWanted(busy));
      }
      assertThatThrownBy(answer::get)
          .hasMessageContaining("n1 is still the master of vol: n2 is away");
    }
  }

  private static List<Optional<String>> preferred(Node asked) {
    return asked.joint.status().luns().stream().map(HeadsStatus.Lun::preferred).toList();
  }

  @Test
  void aLunPrefersWhomItIsToldAndNobodyWhoIsForgotten() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var there = new Node(server, 2)) {
      try (var here = new Node(server, 1)) {
        here.create(A);
        here.map(A, "vol");
        here.follow();
        assertThat(preferred(here)).containsExactly(Optional.of("n1"));
        assertThat(here.targets.prefer("vol", "n2"))
            .isEqualTo("vol prefers n2, which is its master whenever it can be");
        assertThat(preferred(here)).containsExactly(Optional.of("n2"));
        assertThatThrownBy(() -> here.targets.prefer("vol", "n3")).hasMessageContaining("n3");
        assertThatThrownBy(() -> here.targets.prefer("lov", "n1")).hasMessageContaining("lov");

        assertThat(there.targets.prefer("vol", "1")).contains("n1");
        assertThatThrownBy(() -> there.targets.forget("n1"))
            .hasMessage("n1 is not forgotten, as it is in the cluster; stop it first");
      }
      until(() -> {
        there.follow();
        return there.joint.heads().names().equals(List.of("n2"));
      });
      assertThat(there.store.heads().all()).containsOnlyKeys(1, 2);

      assertThat(there.targets.forget("n1")).contains("n1 is forgotten");

      assertThat(there.store.heads().all()).containsOnlyKeys(2);
      assertThat(there.joint.heads().all()).containsOnlyKeys(2);
      there.joint.look();
      until(() -> preferred(there).equals(List.of(Optional.of("n2"))));
    }
  }

  @Test
  void aHeadThatIsBackIsNotForgottenBeforeItServes() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var here = new Node(server, 1);
        var _ = new Node(server, 2, false)) {
      long former = 0;
      here.store.tell(
          new HeadEntry(2, "n2", former, List.of(), Optional.empty(), List.of(), Map.of()));
      here.follow();
      assertThat(here.joint.heads().isUp(2)).isFalse();
      assertThatThrownBy(() -> here.targets.forget("n2"))
          .hasMessage("n2 is not forgotten, as it is in the cluster; stop it first");
    }
  }

  @Test
  void thePreferredHeadThatGaveALunUpTakesItWhenItIsChosenAgain() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var here = new Node(server, 1);
        var there = new Node(server, 2)) {
      here.create(A);
      here.map(A, "vol");
      there.joint.look();
      here.targets.follow(here.store);
      assertThat(here.targets.failOver()).isEqualTo("n1 is not the master of vol any more");

      assertThat(here.targets.prefer("vol", "n1"))
          .isEqualTo("vol prefers n1, which is its master whenever it can be");

      assertThat(here.joint.status().luns().getFirst().master()).contains("n1");
      assertThat(here.targets.prefer("vol", "n2")).contains("whenever it can be");
      there.targets.leave();
      here.targets.follow(here.store);
      assertThat(here.targets.prefer("vol", "n2"))
          .isEqualTo(
              "vol prefers n2, which is not its master now: n2 does not have the array in use");
    }
  }

  @Tag("nightly") // it takes as long as initiators wait
  @Test
  void whoRelievesAHeadHearsWhatKeepsItsLuns() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var here = new Node(server, 1);
        var there = new Node(server, 2)) {
      here.create(A);
      here.map(A, "vol");
      there.joint.look();
      here.targets.follow(here.store);
      LunState busy = there.joint.served().units().values().iterator().next().state();
      LunRecord _ = busy.enter(); // a disk does not answer there
      assertThatThrownBy(here.targets::failOver)
          .hasMessage(
              "n1 is still the master of vol: another node does not let go of it, as a disk does not answer there, or its death is not sure");
      busy.leave();

      assertThat(here.targets.failOver()).isEqualTo("n1 is not the master of vol any more");
    }
  }

  /** Whether a head that changes the record waits for the commands that are inside. */
  private static boolean isWanted(LunState state) {
    boolean entered = state.tryEnter() != null;
    if (entered) {
      state.leave();
    }
    return !entered;
  }

  private static void until(BooleanSupplier condition) {
    await().until(condition::getAsBoolean);
  }
}
