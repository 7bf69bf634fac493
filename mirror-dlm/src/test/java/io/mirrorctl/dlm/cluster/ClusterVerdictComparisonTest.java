package io.mirrorctl.dlm.cluster;

import static java.util.concurrent.CompletableFuture.completedFuture;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.internal.assembly.RandomArrayHistory;
import io.mirrorctl.core.array.internal.assembly.VerdictComparison;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Random;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Compares the verdicts on generated ZooKeeper contents with those of release 656317ae. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class ClusterVerdictComparisonTest {
  private static final UUID ARRAY = RandomArrayHistory.ARRAY;
  private static final String HEADER = "mirrorctl-record 1 x\n";

  @Test
  void theVerdictsAreEqual() throws Exception {
    var comparison =
        new VerdictComparison(
            "allowed [",
            "allowed complete",
            "allowed degraded",
            "allowed proven",
            "cannot confirm",
            "earlier release may have",
            "restored from a backup",
            "a majority is required",
            "stale according to",
            "cannot be read",
            "is stale: the cluster",
            "are stale: the cluster");
    for (int seed = 0; seed < VerdictComparison.CASES; seed++) {
      var random = new Random(seed * 0x9E3779B97F4A7C15L);
      List<Superblock> all = RandomArrayHistory.superblocks(random);
      Lockspace.Node node = cluster(all, random);
      AvailableDisks disks = available(all, random);
      var options = new ClusterNode.StartOptions(LocalInSyncRecordStore.NONE, random.nextBoolean());
      String kind =
          !disks.membersMissing() ? "complete" : options.needsSafetyCheck() ? "proven" : "degraded";
      comparison.compare(
          seed,
          () -> {
            new ReleasedInSyncDiskRecordStore(node, ARRAY, options).refuseStale(disks);
            return kind;
          },
          () -> {
            new InSyncDiskRecordStore(node, ARRAY, options).refuseStale(disks);
            return kind;
          });
      comparison.compare(
          seed,
          new ReleasedDegradedStartSafetyCheck(node, ARRAY, LocalInSyncRecordStore.NONE)
              ::currentDisks,
          new DegradedStartSafetyCheck(node, ARRAY, LocalInSyncRecordStore.NONE)::currentDisks);
    }
    comparison.assertAllKindsOccurred();
  }

  private static AvailableDisks available(List<Superblock> all, Random random) {
    List<Superblock> present = RandomArrayHistory.someOf(all, random);
    Map<UUID, Long> events = new HashMap<>();
    present.forEach(disk -> events.put(disk.deviceUuid(), disk.events()));
    Map<String, Superblock> inSync = new LinkedHashMap<>();
    RandomArrayHistory.someOf(present, random).forEach(disk -> inSync.put(name(disk), disk));
    return new AvailableDisks(events, inSync, random.nextInt(3) > 0);
  }

  private static String name(Superblock disk) {
    return "disk" + disk.deviceUuid().getLeastSignificantBits();
  }

  private static InSyncMembers members(List<Superblock> all, Random random) {
    var disks = ImmutableMap.<UUID, String>builder();
    RandomArrayHistory.someOf(all, random)
        .forEach(disk -> disks.put(disk.deviceUuid(), name(disk)));
    long events = all.get(random.nextInt(all.size())).events() + random.nextInt(-2, 5);
    return new InSyncMembers(events, disks.buildOrThrow());
  }

  private static Lockspace.Node cluster(List<Superblock> all, Random random) {
    Map<String, String> entries = new HashMap<>();
    InSyncDisksRecord record = InSyncDisksRecord.of(members(all, random));
    for (int changes = random.nextInt(3); changes > 0; changes--) {
      record = record.with(members(all, random));
    }
    InSyncMembers last = record.members();
    record = record.with(new InSyncMembers(last.events() + random.nextInt(2), last.disks()));
    if (random.nextInt(8) > 0) {
      record = record.withSeal(OptionalLong.of(random.nextInt(10) == 0 ? 1 : 0));
    }
    switch (random.nextInt(24)) {
      case 0 -> {}
      case 1 -> entries.put("/in-sync/" + ARRAY, "another format");
      case 2 -> entries.put("/in-sync/" + ARRAY, HEADER + "mirrorctl-in-sync 2\n");
      default -> entries.put("/in-sync/" + ARRAY, HEADER + record.encode());
    }
    int nodes = random.nextInt(1, 6);
    Set<Long> view = new HashSet<>();
    for (int voter = 1; voter <= nodes; voter++) {
      if (random.nextInt(6) > 0) {
        view.add((long) voter);
      }
      if (random.nextInt(30) > 0) {
        entries.put(
            "/joins/" + voter,
            HEADER
                + "mirrorctl-joins 1\njoins 1\nincarnation %d\nejected %s\n"
                    .formatted(voter, random.nextInt(8) == 0 ? "yes" : "no"));
      }
      InSyncMembers copy =
          switch (random.nextInt(10)) {
            case 0 -> members(all, random);
            case 1 -> new InSyncMembers(last.events() + random.nextInt(-2, 3), last.disks());
            default -> last;
          };
      String key = "/in-sync-votes/" + ARRAY + "." + voter;
      switch (random.nextInt(24)) {
        case 0 -> {}
        case 1 -> entries.put(key, HEADER + voter + "\n");
        case 2 -> entries.put(key, HEADER + "damaged");
        default -> entries.put(key, HEADER + voter + "\n" + InSyncDisksRecord.of(copy).encode());
      }
    }
    long next = nodes + (random.nextInt(10) == 0 ? 2L : 1L);
    Store store =
        proxy(
            Store.class,
            (_, method, arguments) ->
                switch (method.getName()) {
                  case "read" ->
                      completedFuture(
                          Optional.ofNullable(entries.get((String) arguments[0]))
                              .map(ClusterVerdictComparisonTest::entry));
                  case "children" ->
                      completedFuture(
                          entries.keySet().stream()
                              .filter(path -> path.startsWith(arguments[0] + "/"))
                              .map(path -> path.substring(path.lastIndexOf('/') + 1))
                              .toList());
                  default -> throw new AssertionError(method);
                });
    Standing standing =
        proxy(
            Standing.class,
            (_, method, _) ->
                switch (method.getName()) {
                  case "view" -> view;
                  case "nextIncarnation" -> next;
                  default -> throw new AssertionError(method);
                });
    return new Lockspace.Node(store, null, Env.system(), standing);
  }

  private static StoreEntry entry(String text) {
    return new StoreEntry(Bytes.utf8(text), 0, 0);
  }

  private static <T> T proxy(Class<T> type, InvocationHandler handler) {
    return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
  }
}
