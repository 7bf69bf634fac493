package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import com.google.common.io.Closer;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.io.TempDir;

/**
 * Two hosts attach one array as shared, on a cluster of two nodes and two disk servers. They take
 * turns writing the same sectors. A ledger holds the last acknowledged content of each sector,
 * which every later read on either host must return.
 */
@Tag("slow")
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class SharedAttachIT {
  private static final int SECTOR = 512;
  private static final int SECTORS = 64;

  /** An I/O timeout that no stall of the machine reaches. */
  private static final String LONG_TIMEOUT = "1h";

  private static final Duration FREEZE = Duration.ofMillis(300);

  private enum Fault {
    KILL_WORKER,
    FREEZE_WORKER,
    KILL_NODE,
    FREEZE_NODE,
    KILL_DISK_SERVER,
    FREEZE_DISK_SERVER
  }

  private final List<AutoCloseable> resources = new ArrayList<>();
  private final List<DiskServerProcess> disks = new ArrayList<>();
  private final List<NodeProcess> nodes = new ArrayList<>();

  /** The number of the write that fills each sector, or 0 for zeros. */
  private final long[] ledger = new long[SECTORS];

  private long writes;
  private Random random = new Random(0);
  private String step = "start";
  private Path directory;
  private AttachingHost first;
  private AttachingHost second;

  private <T extends AutoCloseable> T own(T resource) {
    resources.add(resource);
    return resource;
  }

  private static <T> CompletableFuture<T> inBackground(Await.Task<T> task) {
    return Await.start(Env.system().io(), task);
  }

  @BeforeAll
  void start(@TempDir Path temporary) throws IOException {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "unshare", "hostname", "mkfs.ext4");
    directory = temporary;
    EmbeddedZooKeeper zookeeper = own(SharedArrayNodes.zookeeper(directory.resolve("zk")));
    for (Path file : TestArrayCreator.files(directory, 32 << 20, 2)) {
      disks.add(own(DiskServerProcess.start(file)));
    }
    List<Object> create = new ArrayList<>(Jvm.mirrorctl());
    create.addAll(List.of("create", "m", disks.getFirst().url(), disks.getLast().url()));
    create.addAll(List.of("--cluster=c", "--checksums", "--assume-clean", "--size=8M"));
    Tool.of(create).run();
    for (String name : List.of("n1", "n2")) {
      nodes.add(
          own(
              NodeProcess.start(
                  directory.resolve(name + ".log"),
                  "--cluster=c",
                  "--name=" + name,
                  "--zookeeper=" + zookeeper.connectString(),
                  "--session-timeout=6s",
                  "--socket=" + directory.resolve(name + ".sock"),
                  "--nbd=unix:" + directory.resolve(name + ".nbd"),
                  "--assemble=m=%s,%s".formatted(disks.getFirst().url(), disks.getLast().url()))));
    }
    nodes.forEach(ClusterNodes::awaitExport);
    first = own(new AttachingHost("h1", directory, nodes));
    second = own(new AttachingHost("h2", directory, nodes.reversed()));
    var attached =
        inBackground(() -> {
          first.attach(LONG_TIMEOUT);
          return true;
        });
    second.attachThroughService(LONG_TIMEOUT);
    boolean _ = Await.join(attached);
  }

  @AfterAll
  void stop() throws Exception {
    var closer = Closer.create();
    for (AutoCloseable resource : resources) {
      closer.register(() -> close(resource));
    }
    closer.close();
  }

  private static void close(AutoCloseable resource) throws IOException {
    try {
      resource.close();
    } catch (Exception e) {
      throw new IOException(e);
    }
  }

  private static ByteBuffer content(long write, int sectors) {
    ByteBuffer data = ByteBuffer.allocate(sectors * SECTOR);
    while (data.hasRemaining()) {
      data.putLong(write);
    }
    return data.flip();
  }

  private void write(AttachingHost host, int from, int sectors) throws IOException {
    long write = ++writes;
    host.device().write((long) from * SECTOR, content(write, sectors));
    Arrays.fill(ledger, from, from + sectors, write);
  }

  private void verify(AttachingHost host) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(SECTORS * SECTOR);
    host.device().read(0, data);
    long[] found = new long[SECTORS];
    Arrays.setAll(found, sector -> data.getLong(sector * SECTOR));
    assertThat(found).as("%s reads, at %s", host.name, step).isEqualTo(ledger);
  }

  /** Verifies all sectors, and changes some, including the middle one. Nothing is ever flushed. */
  private void takeTurn(AttachingHost host) throws IOException {
    verify(host);
    int from = random.nextInt(SECTORS / 2);
    int sectors = SECTORS / 2 + 1 - from + random.nextInt(SECTORS / 2);
    switch (random.nextInt(6)) {
      case 0 -> host.device().discard(0, SECTORS * SECTOR, WriteOption.NONE);
      case 1 -> host.device().writeZeroes(0, SECTORS * SECTOR, WriteOption.NONE);
      default -> {
        write(host, from, sectors);
        return;
      }
    }
    Arrays.fill(ledger, 0);
  }

  /** Runs an action that injects and ends a fault, while the hosts keep taking turns. */
  private void whileTakingTurns(Await.Task<?> action) throws IOException {
    var done = inBackground(action);
    while (!done.isDone()) {
      takeTurn(first);
      takeTurn(second);
    }
    var _ = Await.join(done);
  }

  private void inject(Fault fault, AttachingHost host, AttachingHost other) throws Exception {
    DiskServerProcess disk = disks.get(random.nextInt(disks.size()));
    NodeProcess node = host.node();
    switch (fault) {
      case KILL_WORKER -> whileTakingTurns(() -> host.signalWorker("KILL"));
      case FREEZE_WORKER -> {
        // The host's last write has been acknowledged, and the next worker must not repeat it.
        write(host, 0, SECTORS);
        long worker = host.signalWorker("STOP");
        takeTurn(other);
        boolean _ = AttachingHost.signal(worker, "KILL");
      }
      case KILL_NODE -> {
        write(host, 0, SECTORS);
        node.kill();
        takeTurn(other);
        takeTurn(host);
        node.restart();
      }
      case FREEZE_NODE -> {
        // The frozen node keeps a copy of the first write, and resumes after the second.
        node.pause();
        try {
          write(host, 0, SECTORS);
          write(other, 0, SECTORS);
        } finally {
          node.resume();
        }
      }
      case KILL_DISK_SERVER ->
          whileTakingTurns(() -> {
            disk.kill();
            disk.restart();
            return true;
          });
      case FREEZE_DISK_SERVER -> whileTakingTurns(() -> freezeBriefly(disk));
    }
  }

  private static boolean freezeBriefly(DiskServerProcess disk) {
    disk.pause();
    try {
      Uninterruptibles.sleepUninterruptibly(FREEZE);
    } finally {
      disk.resume();
    }
    return true;
  }

  private void awaitHealthyCluster() {
    for (NodeProcess node : nodes) {
      ClusterNodes.awaitReadOnlyExport(node);
      ClusterNodes.eventually(
          "both members", () -> ClusterNodes.states(node).equals(List.of("in-sync", "in-sync")));
    }
  }

  @Test
  @Order(1)
  void noReadIsStaleAndNoWriteIsUndoneUnderKillsAndFreezes() throws Exception {
    for (long seed : Seeds.of(6).toArray()) {
      random = new Random(seed);
      List<Fault> faults = new ArrayList<>(List.of(Fault.values()));
      Collections.shuffle(faults, random);
      for (Fault fault : faults) {
        AttachingHost host = random.nextBoolean() ? first : second;
        AttachingHost other = host == first ? second : first;
        step = "%s of %s with seed %d".formatted(fault, host.name, seed);
        inject(fault, host, other);
        verify(host);
        awaitHealthyCluster();
        for (int turn = 0; turn < 5; turn++) {
          takeTurn(other);
          takeTurn(host);
        }
      }
    }
  }

  @Test
  @Order(2)
  void neighbouringSectorsOfOneChecksumBlockAreWrittenConcurrently() throws IOException {
    for (int round = 0; round < 50; round++) {
      long write = ++writes;
      var neighbour =
          inBackground(() -> {
            second.device().write(SECTOR, content(write, 1));
            return true;
          });
      write(first, 0, 1);
      boolean _ = Await.join(neighbour);
      ledger[1] = write;
      verify(round % 2 == 0 ? first : second);
    }
  }

  @Test
  @Order(3)
  void bothDevicesGrowWithTheArray() throws IOException {
    first.mirrorctl("grow", "m", "--size=16M", "--assume-clean").run();

    for (AttachingHost host : List.of(first, second)) {
      ClusterNodes.eventually("the new size", () -> host.device().remeasure() == 16 << 20);
    }
    first.device().write(15 << 20, content(7, 1));
    ByteBuffer read = ByteBuffer.allocate(SECTOR);
    second.device().read(15 << 20, read);
    assertThat(read.getLong(0)).isEqualTo(7);
  }

  @Test
  @Order(4)
  void aWriteThatWaitedForAFrozenWorkerBeyondTheTimeoutNeverLands() throws IOException {
    try (var third = new AttachingHost("h3", directory, nodes)) {
      third.attach("3s");
      long worker = third.signalWorker("STOP");
      var late =
          inBackground(() ->
              Tool.of("dd", "if=/dev/urandom", "of=" + third.path(), "count=1", "oflag=direct")
                  .runUnchecked());
      ClusterNodes.eventually(
          "the expiry",
          () ->
              !ClusterNodes.ask(nodes.getFirst(), new NodeRequest.Holders())
                  .get("m")
                  .sharedBy()
                  .contains("h3"));
      write(second, 0, SECTORS);
      boolean _ = AttachingHost.signal(worker, "CONT");

      assertThat(Await.join(late).status()).isEqualTo(1);
      verify(second);
      ClusterNodes.eventually("the report", () -> third.recorded("state").equals("FAILED"));
    }
  }

  @Test
  @Order(5)
  void aRevokedHostCannotWriteAndTheOtherContinues() throws IOException {
    takeTurn(first);

    second.mirrorctl("detach", "m", "--host", "h1", "--force").run();

    takeTurn(second);
    assertThatIOException().isThrownBy(() -> write(first, 0, SECTORS));
    verify(second);
  }

  @Test
  @Order(6)
  void ext4IsNotMountedThroughASharedAttachment() throws IOException {
    second.closeDevice();
    Tool.of("mkfs.ext4", "-qF", second.path()).run();
    Path mountPoint = directory.resolve("mnt");

    try (var third = new AttachingHost("h4", directory, nodes)) {
      Tool.Output refused =
          Tool.of(third.attachCommand("--shared", "--at", mountPoint)).runUnchecked();

      assertThat(refused.status()).as("%s", refused).isEqualTo(ExitCode.PROTECTED.code());
      assertThat(Mounts.isMountPoint(mountPoint)).isFalse();
      assertThat(third.path()).doesNotExist();
    }
    second.mirrorctl("detach", "m").run();
    second.mirrorctl("check", "m", "--test").run();
  }
}
