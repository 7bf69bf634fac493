package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.JointTargetsTest.outcome;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.iscsi.Targets;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.scsi.InitiatorPort;
import io.mirrorctl.scsi.LunRecord;
import io.mirrorctl.scsi.LunStore;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.Reservations;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class NodeTargetsTest {
  private static final String DISKS = "iqn.2026-01.com.example:disks";
  private static final String HOST = "iqn.2026-01.com.example:host";
  private static final UUID ARRAY = new UUID(1, 2);

  @TempDir private Path directory;

  private final Arrays arrays = new Arrays();
  private final Told told = new Told();

  /** Any array is there; the best known is named vol. */
  private static final class Arrays implements LunArrays {
    private final Set<UUID> claimed = new HashSet<>();
    private final List<UUID> opened = new ArrayList<>();
    private final Set<UUID> closed = new HashSet<>();
    private final Set<UUID> atomic = new HashSet<>();
    private final Set<String> away = new HashSet<>();
    private boolean inUse = true;
    private boolean endFails;
    private Optional<String> stuck = Optional.empty();
    private KeptCards cards = new KeptCards("node n1");

    @Override
    public Found find(String array) throws IOException {
      if (!inUse || away.contains(array)) {
        throw new IOException("no array " + array);
      }
      return new Found(
          array.equals("vol") ? ARRAY : new UUID(1, array.hashCode()),
          512,
          4096,
          true,
          false,
          false);
    }

    @Override
    public BlockDevice medium(
        TargetRecord.Lun lun, boolean ordered, Optional<Admission> admission) {
      String name = lun.array();
      UUID array = MdUuid.parse(lun.uuid());
      opened.add(array);
      return new ForwardingDevice(new SimDisk(name, 1 << 20)) {
        @Override
        public long sizeBytes() {
          try {
            LunCards.Place place = cards.of(array).orElseThrow();
            boolean isFit = admission.isEmpty() || admission.get().admits(place);
            return isFit ? super.sizeBytes() : 0;
          } catch (IOException e) {
            throw new UncheckedIOException(e);
          }
        }

        @Override
        public void close() throws IOException {
          assertThat(claimed).as("nobody else writes before").contains(array);
          if (stuck.filter(name::equals).isPresent()) {
            throw new IOException("a disk still has a request");
          }
          closed.add(array);
        }
      };
    }

    @Override
    public LunCards cards() {
      return cards;
    }

    @Override
    public void claim(UUID array) {
      claimed.add(array);
    }

    @Override
    public void claimEverywhere(UUID array) {}

    @Override
    public List<String> claimElsewhere(UUID array) {
      claimed.add(array);
      return List.of();
    }

    @Override
    public void keepAtomicWrites(UUID array, boolean keeps, boolean force) throws IOException {
      assertThat(claimed).as("nobody else writes before").contains(array);
      if (endFails) {
        throw new IOException("the end of the array cannot be written");
      }
      if (keeps) {
        atomic.add(array);
      } else {
        atomic.remove(array);
      }
    }

    @Override
    public void release(UUID array) {
      claimed.remove(array);
    }
  }

  private static final class Told implements LoginReport {
    private final List<String> all = new ArrayList<>();

    @Override
    public void refused(String initiator, String message) {
      all.add("refused " + initiator + " " + message);
    }

    @Override
    public void lost(String initiator, String message) {
      all.add("lost " + initiator + " " + message);
    }
  }

  private NodeTargets open() throws IOException {
    var targets = new NodeTargets("n1", directory.resolve("targets"), arrays, told, Env.system());
    try {
      targets.load();
    } catch (IOException e) {
      targets.close();
      throw e;
    }
    targets.servedAt(List.of(new Endpoint.Tcp("10.0.0.7", 3260)));
    return targets;
  }

  private static TargetChange.Map map() {
    return map("vol");
  }

  private static TargetChange.Map map(String array) {
    return new TargetChange.Map(DISKS, array);
  }

  private static TargetChange.Allow allow(String initiator) {
    return new TargetChange.Allow(DISKS, initiator);
  }

  private static Nexus connect(NodeTargets targets, String initiator, Runnable end)
      throws Targets.Unavailable {
    return targets.logins().connect(DISKS, new InitiatorPort(initiator, 1), 1, end);
  }

  @Test
  void anInitiatorHearsOnlyOfTargetsThatLetItIn() throws IOException {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(new TargetChange.Create(DISKS + "2"));
      assertThat(targets.logins().offersFor(HOST)).isEmpty();

      targets.change(allow(HOST));
      assertThat(targets.logins().offersFor(HOST))
          .containsExactly(
              new Targets.Offer(
                  DISKS,
                  1,
                  List.of(new Targets.PortalAddress("10.0.0.7:3260", 1)),
                  Optional.empty()));
      assertThat(targets.logins().offersFor(HOST + "2")).isEmpty();
      assertThat(targets.logins().offersFor("nonsense")).isEmpty();

      targets.change(allow(TargetChange.ANY));
      assertThat(targets.logins().offersFor(HOST + "2")).hasSize(1);
    }
  }

  private static TargetChange.Map atomic() {
    return new TargetChange.Map(
        DISKS,
        "vol",
        OptionalInt.empty(),
        Optional.empty(),
        false,
        false,
        OptionalInt.empty(),
        false,
        true,
        false);
  }

  @Test
  void othersCanWriteAgainThoughTheEndOfTheArrayCannotBeGivenBack() throws IOException {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(atomic());
      arrays.endFails = true;
      assertThatThrownBy(() -> targets.change(new TargetChange.Unmap(DISKS, 0)))
          .hasMessageContaining("cannot be written");
      assertThat(arrays.claimed).isEmpty();
    }
  }

  @Test
  void anArrayWhoseRecordCannotBeWrittenKeepsItsSize() throws IOException {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      Path inTheWay = directory.resolve("targets").resolve(ARRAY + ".lun").resolve("directory");
      Files.createDirectories(inTheWay);
      assertThatThrownBy(() -> targets.change(atomic())).isInstanceOf(IOException.class);
      assertThat(arrays.atomic).isEmpty();
      assertThat(arrays.claimed).isEmpty();
    }
  }

  @Test
  void anArrayHasAtomicWritesAsLongAsItIsSuchALun() throws IOException {
    Path file = directory.resolve("targets").resolve(DISKS + ".target");
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(atomic());
      assertThat(arrays.atomic).containsExactly(ARRAY);
      assertThat(Files.readString(file)).contains("\"atomic\":true");
    }
    try (NodeTargets targets = open()) {
      assertThat(targets.list().getFirst().luns().getFirst().atomic()).isTrue();
      targets.change(new TargetChange.Unmap(DISKS, 0));
      assertThat(arrays.atomic).isEmpty();

      targets.change(map());
      assertThat(Files.readString(file))
          .doesNotContain("atomic"); // as it was before there were any
    }
    try (NodeTargets targets = open()) {
      assertThat(targets.list().getFirst().luns().getFirst().atomic()).isFalse();
    }
  }

  @Test
  void whoListensEverywhereIsFoundWhereTheInitiatorIs() throws IOException {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(allow(HOST));
      targets.servedAt(
          List.of(
              new Endpoint.Tcp("0.0.0.0", 3260),
              new Endpoint.Tcp("::", 3261),
              new Endpoint.Tcp("fd00::7", 3262)));

      assertThat(targets.logins().offersFor(HOST).getFirst().portals())
          .extracting(Targets.PortalAddress::address)
          .containsExactly(":3260", ":3261", "[fd00::7]:3262");
    }
  }

  @Test
  void aSecretIsReadAtEachLoginAndWithoutItNobodyGetsIn() throws IOException {
    Path file = directory.resolve("secret");
    Files.writeString(file, "the first secret\n");
    Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rw-------"));
    var proof = Optional.of(new TargetRecord.Proof("u", file.toString()));
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(new TargetChange.Allow(DISKS, HOST, proof, Optional.empty()));
      assertThat(secret(targets)).isEqualTo("the first secret");
      Files.writeString(file, "the second secret");
      assertThat(secret(targets)).isEqualTo("the second secret");

      Files.delete(file);
      assertThat(targets.logins().offersFor(HOST)).isEmpty();
      assertThat(targets.logins().offersFor(HOST)).isEmpty();
      assertThat(told.all).singleElement().asString().contains(HOST, file.toString());
    }
    try (var files = Files.walk(directory.resolve("targets"))) {
      for (Path kept : files.filter(Files::isRegularFile).toList()) {
        assertThat(Files.readString(kept)).doesNotContain("second secret");
      }
    }
  }

  private static String secret(NodeTargets targets) {
    return targets.logins().offersFor(HOST).getFirst().chap().orElseThrow().initiator().secret();
  }

  @Test
  void whoIsDeniedLosesItsSessionsAndNobodyElseDoes() throws Exception {
    var ended = new AtomicInteger();
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(allow(HOST));
      targets.change(allow(HOST + "2"));
      var first = new AtomicReference<Nexus>();
      first.set(
          connect(
              targets,
              HOST,
              () -> {
                ended.incrementAndGet();
                Thread.ofVirtual().start(() -> first.get().close());
              }));
      Nexus _ = connect(targets, HOST + "2", () -> ended.addAndGet(100));
      assertThat(targets.list().getFirst().sessions()).hasSize(2);

      targets.change(new TargetChange.Deny(DISKS, HOST));
      assertThat(ended).hasValue(1);
      assertThat(targets.list().getFirst().sessions())
          .as("over when the change is answered")
          .singleElement()
          .returns(HOST + "2", TargetStatus.Session::initiator);
      assertThatThrownBy(() -> connect(targets, HOST, () -> {}))
          .isInstanceOf(Targets.Unavailable.class);
    }
  }

  @Test
  void aTargetInUseIsNotDeleted() throws Exception {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
      targets.change(allow(HOST));
      Nexus nexus = connect(targets, HOST, () -> {});
      NodeTargets.Use use = targets.use(ARRAY).orElseThrow();
      assertThat(use).hasToString("LUN 0 of " + DISKS);
      assertThat(use.initiators()).containsExactly(HOST);
      assertThatThrownBy(() -> targets.change(new TargetChange.Delete(DISKS)))
          .isInstanceOfSatisfying(
              CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.PROTECTED))
          .hasMessageContaining(HOST);

      nexus.close();
      assertThat(arrays.claimed).containsExactly(ARRAY);
      targets.change(new TargetChange.Delete(DISKS));
      assertThat(arrays.closed).containsExactly(ARRAY);
      assertThat(arrays.claimed).isEmpty();
      assertThat(targets.use(ARRAY)).isEmpty();
    }
  }

  @Test
  void oneDiskThatHangsKeepsOnlyItsOwnArrayFromOthers() throws IOException {
    for (String stuck : List.of("a", "b", "c")) {
      arrays.claimed.clear();
      try (NodeTargets targets = open()) {
        targets.change(new TargetChange.Create(DISKS));
        for (String array : List.of("a", "b", "c")) {
          targets.change(map(array));
        }
        arrays.stuck = Optional.of(stuck);
        assertThatThrownBy(() -> targets.change(new TargetChange.Delete(DISKS)))
            .hasMessageContaining("a disk still has a request");
        arrays.stuck = Optional.empty();
        assertThat(targets.list()).isEmpty();
        assertThat(arrays.claimed).containsExactly(arrays.find(stuck).uuid());
      }
    }
  }

  @Test
  void whatIsKeptIsTakenUpAgainOrNotAtAll() throws IOException {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
      assertThatThrownBy(this::open).hasMessageContaining("another process");
    }
    arrays.claimed.clear();
    try (NodeTargets again = open()) {
      assertThat(again.list().getFirst().luns()).hasSize(1);
      assertThat(arrays.claimed).as("before the array is there").containsExactly(ARRAY);
    }
    Path file = directory.resolve("targets").resolve(DISKS + ".target");
    String kept = Files.readString(file);
    for (String bad :
        List.of(
            "",
            "{}",
            "null",
            kept.substring(0, kept.length() / 2),
            kept.replace("\"version\":1", "\"version\":2"),
            kept.replace(DISKS, DISKS + "2"),
            kept.replace("\"blockSize\":512", "\"blockSize\":513"))) {
      assertThat(bad).isNotEqualTo(kept);
      Files.writeString(file, bad);
      assertThatThrownBy(this::open).hasMessageContaining(file.toString());
    }
  }

  @Test
  void whoIsNotLetInIsToldWithTheCommandThatHelps() throws IOException {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.logins().refused(HOST, "10.0.0.9:1234", "no target is offered to it");
      assertThat(told.all)
          .singleElement()
          .asString()
          .endsWith("; to let it in: mirrorctl target allow %s %s".formatted(DISKS, HOST));
    }
  }

  @Test
  void whatIsRefusedAgainAndAgainIsToldOnce() throws IOException {
    try (NodeTargets targets = open()) {
      for (int i = 0; i < 1000; i++) {
        targets.logins().refused(HOST, "10.0.0.9:1234", "the secret is wrong");
      }
      assertThat(told.all).hasSize(1);
      for (int i = 0; i < 1000; i++) {
        targets.logins().refused(HOST + i, "10.0.0.9:1234", "it is not allowed");
      }
      assertThat(told.all).hasSizeLessThan(50);
    }
  }

  @Test
  void aFloodOfLostSessionsHidesNoRefusalAndIsCountedWhenTheNodeStops() throws IOException {
    try (NodeTargets targets = open()) {
      for (int i = 0; i < 100; i++) {
        targets.logins().lost(DISKS, new InitiatorPort(HOST + i, 1), "the connection was reset");
      }
      targets.logins().refused(HOST + 0, "10.0.0.9:1234", "the secret is wrong");
      assertThat(told.all).hasSize(33).last().asString().endsWith("the secret is wrong");
    }
    assertThat(told.all).hasSize(34).last().asString().startsWith("lost 68 more sessions");
  }

  @Test
  void withoutALeaseZooKeeperIsTheOnlyReasonAlsoWhenTheTargetsAreGivenUp() throws IOException {
    var lease = new AtomicBoolean(true);
    try (var node = new NodeTargets("n1", arrays, told, Env.system());
        var records = new TargetFiles(directory.resolve("targets"))) {
      node.begin(Optional.empty(), records, lease::get);
      node.change(new TargetChange.Create(DISKS));
      assertThat(node.logins().outage()).isEmpty();

      lease.set(false);
      node.logins().refused(HOST, "10.0.0.9:1234", "no target is offered to it");
      node.end();
      node.logins().refused(HOST + 2, "10.0.0.9:1234", "it is not served now");
      node.logins().lost(DISKS, new InitiatorPort(HOST, 1), "closed by the server");

      String reason = node.logins().outage().orElseThrow();
      assertThat(reason).startsWith("ZooKeeper");
      assertThat(told.all).hasSize(3).allMatch(line -> line.endsWith(": " + reason));
      lease.set(true);
      assertThat(node.logins().outage()).isEmpty();
    }
  }

  @Test
  void configuredTargetsBecomeWhatTheConfigurationSays() throws IOException {
    var only = new WantedTarget(DISKS, List.of(map()), List.of(allow(HOST)));
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS + "2"));
      arrays.inUse = false;
      var wanted = new WantedTargets(List.of(only), targets);
      assertThat(wanted.apply()).containsExactly("vol");
      assertThat(targets.use(ARRAY)).isEmpty();

      arrays.inUse = true;
      wanted.arrived("vol");
      wanted.arrived("vol");
      TargetStatus made = targets.list().getFirst();
      assertThat(made.luns()).hasSize(1);
      assertThat(made.initiators()).hasSize(1);

      targets.change(allow(TargetChange.ANY));
      arrays.inUse = false;
      assertThat(wanted.apply()).as("what is there needs no array").isEmpty();
      assertThat(targets.list().getFirst()).isEqualTo(made);

      var none = new WantedTarget(DISKS, List.of(), List.of());
      assertThat(new WantedTargets(List.of(none), targets).apply()).isEmpty();
      assertThat(targets.list().getFirst().luns()).isEmpty();
      assertThat(targets.list().getFirst().initiators()).isEmpty();
      assertThat(targets.list()).as("others stay").hasSize(2);
    }
  }

  @Test
  void aNumberDoesNotGoToAnotherArrayWhileAHostMayMeanTheOldOne() throws Exception {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
      targets.change(allow(HOST));
      Nexus host = connect(targets, HOST, () -> {});
      targets.change(new TargetChange.Unmap(DISKS, 0));

      assertThat(targets.change(map("other"))).contains("other is LUN 1");
      targets.change(new TargetChange.Unmap(DISKS, 1));
      assertThatThrownBy(() -> targets.change(map("other").at(0)))
          .isInstanceOf(CommandException.class)
          .hasMessageContaining(HOST)
          .hasMessageContaining("leave --lun out");
      host.close();
      assertThat(targets.change(map("other").at(0))).contains("other is LUN 0");
    }
    try (NodeTargets targets = open()) {
      assertThat(targets.change(map())).contains("vol is LUN 2"); // 0 is taken, and 1 was other
    }
  }

  @Test
  void aConfiguredLunThatIsRefusedKeepsNoOtherFromBeingServed() throws Exception {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
      targets.change(allow(HOST));
      Nexus host = connect(targets, HOST, () -> {});
      targets.change(new TargetChange.Unmap(DISKS, 0));
      var wanted =
          new WantedTarget(DISKS, List.of(map("other").at(0), map("web")), List.of(allow(HOST)));
      assertThat(new WantedTargets(List.of(wanted), targets).apply()).isEmpty();
      assertThat(targets.record(DISKS).orElseThrow().luns())
          .singleElement()
          .matches(lun -> lun.array().equals("web"));
      host.close();
    }
  }

  @Test
  void configuredLunsHaveTheirPlaceInTheListWhicheverComesFirst() throws Exception {
    List<TargetChange.Map> luns =
        List.of(map("mail"), map("web"), map("db").at(0), map("vol"), map("logs"));
    var wanted = List.of(new WantedTarget(DISKS, luns, List.of()));
    for (List<String> order :
        List.of(List.of("logs", "mail", "vol", "db", "web"), List.of("vol", "web", "logs"))) {
      Path state = Files.createTempDirectory(directory, "state");
      arrays.away.addAll(List.of("mail", "web", "db", "vol", "logs"));
      try (var targets = new NodeTargets("n1", state, arrays, told, Env.system())) {
        targets.load();
        var configured = new WantedTargets(wanted, targets);
        assertThat(configured.apply()).hasSize(5);
        for (String array : order) {
          arrays.away.remove(array);
          configured.arrived(array);
        }
        Map<String, Integer> places = Map.of("mail", 1, "web", 2, "db", 0, "vol", 3, "logs", 4);
        assertThat(targets.record(DISKS).orElseThrow().luns())
            .hasSize(order.size())
            .allMatch(lun -> places.get(lun.array()) == lun.number());
      }
    }
  }

  private static int numberOf(NodeTargets targets) {
    return targets.record(DISKS).orElseThrow().luns().stream()
        .filter(lun -> lun.array().equals("vol"))
        .mapToInt(TargetRecord.Lun::number)
        .findFirst()
        .orElseThrow();
  }

  private static final String WRITE = "2a 00 00000000 00 0001 00";

  /** Registers a host and reserves the LUN for it. */
  private LunRecord reserve(NodeTargets targets) throws Exception {
    targets.change(allow(HOST));
    Nexus host = connect(targets, HOST, () -> {});
    int lun = numberOf(targets);
    String none = "0".repeat(16);
    String key = "%016x".formatted(1);
    String rest = "0".repeat(16);
    assertThat(outcome(host, lun, "5f 00 00 0000 00000018 00", none + key + rest))
        .isEqualTo("GOOD");
    assertThat(outcome(host, lun, "5f 01 05 0000 00000018 00", key + none + rest))
        .isEqualTo("GOOD");
    host.close();
    LunRecord record = arrays.cards.card(ARRAY).record();
    assertThat(record.reservations().held()).isPresent();
    return record;
  }

  @Test
  void aNodeThatHasLostItsStateGoesOnWithWhatTheDisksSay() throws Exception {
    LunRecord before;
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map("other"));
      targets.change(map());
      before = reserve(targets);
    }
    directory = Files.createTempDirectory(directory, "container");
    try (NodeTargets targets = open()) {
      var wanted = new WantedTarget(DISKS, List.of(map(), map("other")), List.of(allow(HOST)));
      assertThat(new WantedTargets(List.of(wanted), targets).apply()).isEmpty();

      assertThat(targets.record(DISKS).orElseThrow().lun(1).orElseThrow().array()).isEqualTo("vol");
      LunRecord after = arrays.cards.card(ARRAY).record();
      assertThat(after.reservations()).isEqualTo(before.reservations());
      assertThat(after.identity()).isEqualTo(before.identity());
    }
  }

  @Test
  void anotherNodesLunIsServedOnlyOnceSomebodySaysWhatItIs() throws Exception {
    LunRecord before;
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
      before = reserve(targets);
    }
    Path first = directory;
    directory = Files.createTempDirectory(directory, "n2");
    arrays.cards = new KeptCards("node n2", arrays.cards.notes());
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      assertThatThrownBy(() -> targets.change(map()))
          .hasMessageContaining("LUN 0 of %s on node n1".formatted(DISKS))
          .hasMessageContaining("--moved")
          .hasMessageContaining("--copy");
      assertThat(targets.record(DISKS).orElseThrow().luns()).isEmpty();

      targets.change(known(true, false));
      LunCard now = arrays.cards.card(ARRAY);
      assertThat(now.owner()).isEqualTo("node n2");
      assertThat(now.record().reservations()).isEqualTo(before.reservations());

      targets.change(new TargetChange.Unmap(DISKS, 0));
      assertThat(arrays.cards.notes().get(ARRAY).text()).isEmpty();
      assertThatThrownBy(() -> targets.change(known(true, false)))
          .hasMessageContaining("leave --moved out");
      targets.change(known(false, true));
      assertThat(targets.list().getFirst().luns().getFirst().identity())
          .startsWith("naa.3")
          .doesNotContain(HexFormat.of().toHexDigits(before.identity()));
    }
    directory = first;
    arrays.cards = new KeptCards("node n1", arrays.cards.notes());
    try (NodeTargets targets = open()) { // has it in its files, and does not know of the other node
      Nexus host = connect(targets, HOST, () -> {});
      assertThat(outcome(host, 0, WRITE, "00".repeat(512))).isNotEqualTo("GOOD");
      host.close();
      assertThat(targets.list().getFirst().luns().getFirst().state()).isEqualTo("foreign");
    }
  }

  private static Reservations reserved(NodeTargets targets) {
    return targets.record(DISKS).stream()
        .flatMap(_ -> targets.recordOf(ARRAY).stream())
        .map(LunRecord::reservations)
        .findFirst()
        .orElseThrow();
  }

  private void copyState(Path from, Path to) throws IOException {
    Files.createDirectories(to);
    try (var files = Files.list(from)) {
      for (Path file : files.toList()) {
        Files.copy(file, to.resolve(file.getFileName()), StandardCopyOption.REPLACE_EXISTING);
      }
    }
  }

  /** As an older state directory was put back, or another release has changed the files alone. */
  @Test
  void ofFilesAndDisksTheLaterOnesCount() throws Exception {
    Path state = directory.resolve("targets");
    Path old = directory.resolve("old");
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
      copyState(state, old);
      LunRecord _ = reserve(targets);
    }
    Path late = directory.resolve("late");
    copyState(state, late);
    copyState(old, state);
    try (NodeTargets targets = open()) {
      assertThat(targets.list().getFirst().luns().getFirst().state()).isEqualTo("ready");
      assertThat(reserved(targets).held()).as("the disks are newer").isPresent();
    }
    Path record = state.resolve(ARRAY + ".lun");
    Files.copy(old.resolve(ARRAY + ".lun"), record, StandardCopyOption.REPLACE_EXISTING);
    try (NodeTargets targets = open()) {
      assertThat(targets.list().getFirst().luns().getFirst().state()).isEqualTo("ready");
      assertThat(reserved(targets).held()).as("an earlier release has changed the file").isEmpty();
    }
  }

  @Test
  void whatWasUnmappedIsNewAlsoIfItsDisksWereAwayThen() throws Exception {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
      LunRecord _ = reserve(targets);
      arrays.cards.away().add(ARRAY);
      targets.change(new TargetChange.Unmap(DISKS, 0));
      arrays.cards.away().clear();
      targets.change(new TargetChange.Create(DISKS + "2"));
      targets.change(new TargetChange.Map(DISKS + "2", "vol"));
      assertThat(arrays.cards.card(ARRAY).record().reservations()).isEqualTo(Reservations.NONE);
    }
  }

  @Test
  void aCopyKeepsItsOwnNameWhenItIsMappedAgain() throws Exception {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(known(false, true));
      String name = targets.list().getFirst().luns().getFirst().identity();
      targets.change(new TargetChange.Unmap(DISKS, 0));
      targets.change(map());
      assertThat(targets.list().getFirst().luns().getFirst().identity()).isEqualTo(name);
    }
  }

  /** Else a host that means the array by its old number writes to the new one. */
  @Test
  void anArrayKeepsTheNumberOnItsDisksBesideNewOnes() throws Exception {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
    }
    directory = Files.createTempDirectory(directory, "container");
    try (NodeTargets targets = open()) {
      var wanted = new WantedTarget(DISKS, List.of(map("new"), map()), List.of());
      assertThat(new WantedTargets(List.of(wanted), targets).apply()).isEmpty();
      assertThat(numberOf(targets)).isZero();
      assertThat(targets.record(DISKS).orElseThrow().luns()).hasSize(2);
    }
  }

  private static TargetChange.Map known(boolean moved, boolean copy) {
    return new TargetChange.Map(
        DISKS,
        "vol",
        OptionalInt.empty(),
        Optional.empty(),
        false,
        false,
        OptionalInt.empty(),
        false,
        false,
        false,
        moved,
        copy);
  }

  @Test
  void aConfiguredTargetThatIsThereWithAnotherModeIsRefused() throws IOException {
    var proxy =
        new WantedTarget(
            DISKS, Optional.of(TargetMode.PROXY), List.of(map()), List.of(allow(HOST)));
    try (NodeTargets targets = open()) {
      var wanted = new WantedTargets(List.of(proxy), targets);
      assertThatThrownBy(wanted::apply).hasMessageContaining("belongs to no cluster");
      targets.change(new TargetChange.Create(DISKS));
      assertThatThrownBy(wanted::apply)
          .hasMessageContaining("was made without a mode, and the configuration wants it with mode")
          .hasMessageContaining("proxy");
      assertThat(targets.list().getFirst().luns()).isEmpty();
    }
  }

  private Path secret() throws IOException {
    Path file = Files.writeString(directory.resolve("secret"), "a secret of CHAP");
    return Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rw-------"));
  }

  /** In a cluster; files stand for its records. */
  @Test
  void whoCannotTakeTargetsOverKeepsOthersFromWritingToThem() throws IOException {
    try (NodeTargets targets = open()) {
      targets.change(new TargetChange.Create(DISKS));
      targets.change(map());
    }
    Path kept = directory.resolve("targets");
    try (var node = new NodeTargets("n1", arrays, told, Env.system())) {
      try (var records = new TargetFiles(kept)) {
        node.begin(Optional.empty(), records, () -> true);
        node.end();
      }
      assertThat(arrays.claimed).as("another node has the LUN").containsExactly(ARRAY);

      Files.writeString(kept.resolve(DISKS + ".target"), "");
      try (var records = new TargetFiles(kept)) {
        assertThatThrownBy(() -> node.begin(Optional.empty(), records, () -> true))
            .isInstanceOf(IOException.class);
        node.end();
      }
      assertThat(arrays.claimed).containsExactly(ARRAY);
      assertThat(node.list()).hasSize(1);
    }
  }

  /** Reads targets by their names. */
  private record InOrder(TargetStore files) implements TargetStore {
    @Override
    public List<TargetRecord> read() throws IOException {
      return files.read().stream().sorted(Comparator.comparing(TargetRecord::name)).toList();
    }

    @Override
    public void put(TargetRecord target) throws IOException {
      files.put(target);
    }

    @Override
    public void remove(String name) throws IOException {
      files.remove(name);
    }

    @Override
    public LunNumbers numbers(String target) throws IOException {
      return files.numbers(target);
    }

    @Override
    public void putNumbers(String target, LunNumbers numbers) throws IOException {
      files.putNumbers(target, numbers);
    }

    @Override
    public LunStore lun(UUID array) {
      return files.lun(array);
    }

    @Override
    public void removeLun(UUID array) throws IOException {
      files.removeLun(array);
    }

    @Override
    public void close() throws IOException {
      files.close();
    }
  }

  @Test
  void whatIsLoadedAlreadyIsNotOpenedAgainWhenTheRestIsTriedAgain() throws IOException {
    String bad = DISKS + "2";
    try (NodeTargets targets = open()) {
      for (String target : List.of(DISKS, bad)) {
        targets.change(new TargetChange.Create(target));
        targets.change(new TargetChange.Map(target, target.equals(bad) ? "other" : "vol"));
      }
    }
    Path kept = directory.resolve("targets");
    Path lun = kept.resolve(arrays.find("other").uuid() + ".lun");
    String record = Files.readString(lun);
    Files.writeString(lun, "cut off");
    arrays.opened.clear();
    try (var node = new NodeTargets("n1", arrays, told, Env.system());
        var records = new InOrder(new TargetFiles(kept))) {
      assertThatThrownBy(() -> node.begin(Optional.empty(), records, () -> true))
          .isInstanceOf(IOException.class);
      assertThat(arrays.opened).contains(ARRAY);
      Files.writeString(lun, record);

      node.load();

      assertThat(arrays.opened).containsOnlyOnce(ARRAY);
      assertThat(node.list()).hasSize(2);
      node.end();
    }
  }

  @Test
  void aHeadWithoutTheSecretOfAConfiguredInitiatorServesTheOthers() throws IOException {
    Path secret = secret();
    var proof = new TargetRecord.Proof("host", secret.toString());
    var host = new TargetChange.Allow(DISKS, HOST, Optional.of(proof), Optional.empty());
    var only = new WantedTarget(DISKS, List.of(map()), List.of(host, allow(HOST + "2")));
    try (var node = new NodeTargets("n1", arrays, told, Env.system());
        var records = new TargetFiles(directory.resolve("targets"))) {
      node.begin(Optional.empty(), records, () -> true);
      var wanted = new WantedTargets(List.of(only), node);
      assertThat(wanted.apply()).isEmpty();

      Files.delete(secret);
      assertThat(wanted.apply()).isEmpty();
      assertThat(node.logins().isAway(DISKS, HOST + "2")).as("it comes soon").isTrue();
      assertThat(node.logins().isAway(DISKS, HOST + "3")).isFalse();
      node.servedAt(List.of(new Endpoint.Tcp("10.0.0.7", 3260)));
      assertThat(node.logins().offersFor(HOST)).isEmpty();
      assertThat(node.logins().offersFor(HOST + "2")).hasSize(1);
      assertThat(node.logins().isAway(DISKS, HOST + "2")).isFalse();
      node.end();
    }
  }
}
