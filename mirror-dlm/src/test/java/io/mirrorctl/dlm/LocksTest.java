package io.mirrorctl.dlm;

import static io.mirrorctl.dlm.lock.LockMode.CW;
import static io.mirrorctl.dlm.lock.LockMode.EX;
import static io.mirrorctl.dlm.lock.LockMode.PR;
import static io.mirrorctl.dlm.lock.LockMode.PW;
import static java.time.Duration.ZERO;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.StoredLocks;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.nio.file.Path;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.random.RandomGenerator;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.management.ObjectName;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.api.ACLProvider;
import org.apache.zookeeper.ZKUtil;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.ACL;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The {@link Locks} API on a real ZooKeeper server. */
class LocksTest {
  private static final Duration LONG = TestTimeout.AFTER;

  private LocksRig rig;
  private Locks a;
  private Locks b;
  private Store observer;

  @BeforeEach
  void start(@TempDir Path directory) throws Exception {
    rig = new LocksRig(directory);
    a = rig.locks();
    b = rig.locks();
    observer = rig.resources.connect(rig.options(LocksRig.STORE));
  }

  @AfterEach
  void stop() {
    rig.close();
  }

  private void awaitWaitingProcesses(int count) {
    await()
        .until(() ->
            StoredLocks.read(observer).stream().mapToInt(lock -> lock.waiting().size()).sum()
                == count);
  }

  private static void assertBusy(Locks locks, String name, LockMode mode) {
    assertThatThrownBy(() -> locks.acquire(name, mode, ZERO))
        .isInstanceOf(TimeoutException.class)
        .hasMessageContaining(name);
  }

  @Test
  void threadsAndProcessesFollowTheCompatibilityMatrix() throws Exception {
    for (LockMode held : LockMode.values()) {
      try (var _ = a.acquire("/orders/42", held, LONG)) {
        for (LockMode wanted : LockMode.values()) {
          for (Locks locks : List.of(a, b)) {
            if (wanted.isCompatibleWith(held)) {
              locks.acquire("/orders/42", wanted, LONG).close();
            } else {
              assertBusy(locks, "/orders/42", wanted);
            }
          }
        }
      }
    }
  }

  @Test
  void aZeroTimeoutAcquiresAFreeLock() {
    var attempt = new AtomicInteger();
    // An attempt is repeated only if the machine stalls for longer than the grace period.
    await()
        .ignoreExceptionsMatching(e -> e.getMessage().contains("did not reply"))
        .untilAsserted(() -> {
          String name = "x" + attempt.incrementAndGet();
          for (int i = 0; i < 50; i++) {
            a.acquire(name, EX, ZERO).close();
          }
        });
  }

  @Tag("slow")
  @Test
  void timeoutsAndInterruptsLeaveNoRequest() throws Exception {
    try (var _ = a.acquire("x", EX, LONG)) {
      assertBusy(b, "x", EX);
      awaitWaitingProcesses(0);
      var waiter = LocksRig.start(() -> b.acquire("x", EX, ChronoUnit.FOREVER.getDuration()));
      awaitWaitingProcesses(1);
      waiter.cancel(true);
      awaitWaitingProcesses(0);
    }
    await().until(() -> StoredLocks.read(observer).isEmpty());
  }

  @Test
  void localReadersDoNotOvertakeARemoteWriter() throws Exception {
    LockHandle reader = a.acquire("x", PR, LONG);
    var writer = LocksRig.start(() -> b.acquire("x", EX, LONG));
    awaitWaitingProcesses(1);
    assertBusy(a, "x", PR);
    var laterReader = LocksRig.start(() -> a.acquire("x", PR, LONG));
    reader.close();
    writer.get().setValue(new byte[] {7});
    writer.get().close();
    assertThat(laterReader.get().value()).containsExactly(7);
  }

  @ParameterizedTest
  @EnumSource(names = {"PR", "EX"})
  void aTightLoopDoesNotStarveAnotherProcess(LockMode mode) throws Exception {
    var looping = new CountDownLatch(100);
    var loop =
        LocksRig.start(() -> {
          while (true) {
            try (var held = a.acquire("x", mode, LONG)) {
              looping.countDown();
              if (held.value().length > 0) {
                return held.fencingToken();
              }
            }
          }
        });
    looping.await();
    LockHandle writer = b.acquire("x", EX, LONG);
    writer.setValue(new byte[1]);
    writer.close();
    assertThat(loop.get()).isGreaterThan(writer.fencingToken());
  }

  @Test
  void theSecondOfTwoUpgradesIsADeadlock() throws Exception {
    LockHandle first = a.acquire("x", PR, LONG);
    LockHandle second = b.acquire("x", PR, LONG);
    assertThatThrownBy(() -> first.convert(EX, ZERO)).isInstanceOf(TimeoutException.class);
    assertThat(first.mode()).isEqualTo(PR);
    awaitWaitingProcesses(0);
    var upgrade =
        LocksRig.start(() -> {
          first.convert(EX, LONG);
          return first.mode();
        });
    awaitWaitingProcesses(1);
    assertThatThrownBy(() -> second.convert(EX, LONG))
        .isInstanceOf(ConversionDeadlockException.class);
    second.close();
    assertThat(upgrade.get()).isEqualTo(EX);
    first.convert(CW, LONG);
    b.acquire("x", CW, LONG).close();
  }

  @Test
  void twoThreadsThatUpgradeDoNotWaitForEachOther() throws Exception {
    var upgrades =
        Stream.of(a.acquire("x", PR, LONG), a.acquire("x", PR, LONG))
            .map(held ->
                LocksRig.start(() -> {
                  try (held) {
                    held.convert(EX, LONG);
                    return true;
                  } catch (ConversionDeadlockException _) {
                    return false;
                  }
                }))
            .toList();
    assertThat(upgrades.getFirst().get()).isNotEqualTo(upgrades.getLast().get());
  }

  @Test
  void valuesKeepTheirLengthAndLimitsAreEnforced() throws Exception {
    for (int length : new int[] {1, Locks.MAX_VALUE_BYTES, 0}) {
      try (var held = a.acquire("x", PW, LONG)) {
        held.setValue(new byte[length]);
        assertThatThrownBy(() -> held.setValue(new byte[64]))
            .hasMessageContaining("at most 63 bytes");
      }
      try (var held = b.acquire("x", PR, LONG)) {
        assertThat(held.value()).hasSize(length);
        assertThatThrownBy(() -> held.setValue(new byte[1]))
            .hasMessageContaining("convert it to PW or EX");
      }
    }
    for (String name : List.of("/a", ":a", ".", "..", "größe 1", "?", "\ud800", "n".repeat(1024))) {
      assertThat(a.acquire(name, EX, LONG).name()).isEqualTo(name);
    }
    for (String name : List.of("", "n".repeat(1025))) {
      assertThatThrownBy(() -> a.acquire(name, EX, LONG))
          .hasMessageContaining("1 to 1024 characters");
    }
  }

  @Test
  void aNodeNumberIsReusedOnlyWhenItIsNeitherClaimedNorInTheView() throws Exception {
    var options = rig.options("/numbers");
    rig.resources.closeLater(LockManager.join(options, 1));
    ZooKeeperStore first = rig.resources.connect(options);
    assertThat(reserveLowest(first)).isEqualTo(2);
    assertThat(reserveLowest(rig.resources.connect(options))).isEqualTo(3);
    first.close();
    Store later = rig.resources.connect(options);
    await()
        .until(() ->
            later.children("/").join().stream().noneMatch(name -> name.startsWith("claim-2-")));
    assertThat(reserveLowest(later)).isEqualTo(2);
  }

  private static int reserveLowest(Store store) throws IOException {
    Env system = Env.system();
    var ascending =
        new RandomGenerator() {
          private int next;

          @Override
          public int nextInt(int bound) {
            return next++;
          }

          @Override
          public long nextLong() {
            return system.random().nextLong();
          }
        };
    return NodeNumberReservation.reserve(
        store,
        new Env(system.ticker(), system.wallClock(), ascending, system.io(), system.timer()));
  }

  @Test
  void storedNamesAndValuesAreStable() {
    assertThat(LockNameAndValueCodec.encodeName("/orders/42")).isEqualTo(":orders:42");
    assertThat(LockNameAndValueCodec.encodeName("a b"))
        .isEqualTo("_h4fMnf0CFrqHZE2QKepVI-VfEDmrXap6hhhmU2qKI_s");
    assertThat(LockNameAndValueCodec.encodeValue(new byte[] {9}))
        .hasToString("0109" + "00".repeat(62));
  }

  @Test
  void closingReleasesLocksAndEndsWaits() throws Exception {
    LockHandle held = a.acquire("x", EX, LONG);
    b.acquire("y", EX, LONG);
    var waiter = LocksRig.start(() -> a.acquire("y", EX, LONG));
    awaitWaitingProcesses(1);
    Thread.currentThread().interrupt();
    a.close();
    assertThat(Thread.interrupted()).isTrue();
    assertThat(held.whenLost().join()).contains("closed");
    assertThatThrownBy(waiter::get).hasCauseInstanceOf(IllegalStateException.class);
    assertThat(b.acquire("x", EX, LONG).isValueValid()).isTrue();
  }

  @Test
  void aBorrowedClientKeepsItsSessionNamespaceAndAcls() throws Exception {
    var acls =
        new ACLProvider() {
          @Override
          public List<ACL> getDefaultAcl() {
            return ZooDefs.Ids.OPEN_ACL_UNSAFE;
          }

          @Override
          public List<ACL> getAclForPath(String path) {
            return path.startsWith("/tenant/shop") ? ZooDefs.Ids.CREATOR_ALL_ACL : getDefaultAcl();
          }
        };
    CuratorFramework curator =
        rig.curator(builder ->
            builder
                .namespace("tenant")
                .aclProvider(acls)
                .authorization("digest", Bytes.utf8("user:secret").toArray()));
    curator.create().forPath("/shop", new byte[] {1});
    ZooKeeper session = curator.getZookeeperClient().getZooKeeper();
    try (var second = Locks.using(curator, "/shop")) {
      Future<LockHandle> waiter;
      try (var first = Locks.using(curator, "/shop")) {
        first.acquire("x", EX, LONG);
        assertBusy(second, "x", EX);
        for (String znode : ZKUtil.listSubTreeBFS(session, "/tenant" + LocksRig.STORE)) {
          assertThat(session.getACL(znode, null))
              .extracting(acl -> acl.getId().getScheme())
              .containsExactly("digest");
        }
        waiter = LocksRig.start(() -> second.acquire("x", EX, LONG));
      }
      waiter.get().close();
      Locks.using(curator, "/shop").close(); // This join needs the watches of the second instance.
    }
    await().until(() -> session.getEphemerals().isEmpty());
    assertThat(curator.getData().forPath("/shop")).containsExactly(1);
    assertThatThrownBy(() -> Locks.using(rig.curator(builder -> builder), "/tenant/shop"))
        .hasMessageContaining("denies access");
    curator.close();
    assertThatThrownBy(() -> Locks.using(curator, "/shop")).hasMessageContaining("start()");
  }

  @Test
  void aBorrowedClientMayHaveAChroot() throws Exception {
    rig.curator(builder -> builder).create().forPath("/jail");
    var curator =
        rig.curator(builder -> builder.connectString(rig.server.connectString() + "/jail"));
    try (var inside = Locks.using(curator, "/shop");
        var outside = Locks.connect(rig.options("/jail/shop"));
        var _ = inside.acquire("x", EX, LONG)) {
      assertBusy(outside, "x", EX);
      assertThat(watchedPaths(curator)).isNotEmpty();
    }
    await().untilAsserted(() -> assertThat(watchedPaths(curator)).isEmpty());
  }

  /** Returns the paths whose watches the client would register again after a reconnection. */
  private static List<Object> watchedPaths(CuratorFramework curator) throws Exception {
    List<Object> paths = new ArrayList<>();
    for (String name : List.of("getPersistentWatches", "getPersistentRecursiveWatches")) {
      var method = ZooKeeper.class.getDeclaredMethod(name);
      method.setAccessible(true);
      paths.addAll((List<?>) method.invoke(curator.getZookeeperClient().getZooKeeper()));
    }
    return paths;
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aLostSessionIsReportedAndReplaced(boolean borrowed) throws Exception {
    var proxy = rig.resources.closeLater(new TcpProxy(rig.server.connectString()));
    try (var locks =
            borrowed
                ? Locks.using(
                    rig.curator(builder ->
                        builder.connectString(proxy.connectString()).sessionTimeoutMs(9000)),
                    "/shop")
                : Locks.connect(proxy.connectString(), "/shop");
        var lost = locks.acquire("x", EX, LONG)) {
      var waiter = LocksRig.start(() -> locks.acquire("x", EX, LONG));
      proxy.cut();
      assertThat(lost.whenLost().join()).isNotEmpty();
      try (var next = b.acquire("x", EX, LONG)) {
        assertThat(next.fencingToken()).isGreaterThan(lost.fencingToken());
        assertThat(next.isValueValid()).isFalse();
      }
      proxy.restore();
      waiter.get().close();
      assertThat(lost.isHeld()).isFalse();
      assertThatThrownBy(() -> lost.setValue(new byte[1])).isInstanceOf(LockLostException.class);
    }
  }

  @Tag("slow")
  @Test
  void releasedNamesLeaveNoZnodesAndNoObjects() throws Exception {
    checkNoGrowth(1600, "io.mirrorctl.");
  }

  /**
   * Uses enough names that a leak would stand out among the objects of the JDK and the ZooKeeper
   * server.
   */
  @Tag("nightly")
  @Test
  void oneHundredThousandNamesLeaveNothing() throws Exception {
    checkNoGrowth(100_000, "");
  }

  private void checkNoGrowth(int names, String classPrefix) throws Exception {
    Map<String, Long> before = liveObjects();
    int perThread = names / 32;
    var threads =
        IntStream.range(0, 32)
            .mapToObj(thread ->
                LocksRig.start(() -> {
                  for (int i = 0; i < perThread; i++) {
                    for (int use = 0; use < (i % 10 == 0 ? 3 : 1); use++) {
                      a.acquire("/orders/" + thread + "/" + i, EX, LONG).close();
                    }
                  }
                  return null;
                }))
            .toList();
    for (var thread : threads) {
      thread.get();
    }
    await().until(() -> observer.children("/lockspaces/locks/locks").join().isEmpty());
    await()
        .pollInterval(Duration.ofSeconds(1))
        .untilAsserted(() -> {
          Map<String, Long> growth = liveObjects();
          growth.replaceAll((type, count) -> count - before.getOrDefault(type, 0L));
          growth.keySet().removeIf(type -> !type.startsWith(classPrefix));
          growth.values().removeIf(count -> count < names / 4);
          assertThat(growth).isEmpty();
        });
  }

  /** Returns the number of reachable instances of each class. */
  private static Map<String, Long> liveObjects() throws Exception {
    Object histogram =
        ManagementFactory.getPlatformMBeanServer()
            .invoke(
                new ObjectName("com.sun.management:type=DiagnosticCommand"),
                "gcClassHistogram",
                new Object[] {null},
                new String[] {String[].class.getName()});
    Map<String, Long> counts = new HashMap<>();
    Pattern.compile("\\d+: +(\\d+) +\\d+ +(\\S+)")
        .matcher(histogram.toString())
        .results()
        .forEach(row -> counts.merge(row.group(2), Long.parseLong(row.group(1)), Long::sum));
    assertThat(counts).containsKey(Locks.class.getName());
    return counts;
  }
}
