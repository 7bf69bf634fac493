package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.soak.BlockWriteLedger;
import io.mirrorctl.cli.soak.SoakVerifyingReader;
import io.mirrorctl.cli.soak.SoakWriteClient;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.it.ContainerFaultInjector.Fault;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.random.RandomGenerator.SplittableGenerator;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.CleanupMode;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests three nodes and three ZooKeeper servers, each in a container, under load from fio and from
 * clients that record their writes. Containers die, stall, lose networks and are replaced. No
 * acknowledged write may be lost, the nodes must rejoin automatically, and the members must be
 * identical at the end.
 */
@Tag("slow")
class ContainersIT {
  private static final Duration SESSION = Duration.ofSeconds(5);
  private static final int BLOCKS = 1024;
  private static final long FIO_START = 3L * BLOCKS * BlockWriteLedger.BLOCK;
  private static final Path EXAMPLE = Path.of("../packaging/container/compose.yaml");
  private static final Path SERVERS = Path.of("src/test/resources/container/disks.yaml");
  private static final Path HOSTS = Path.of("src/test/resources/container/hosts.yaml");
  private static final Duration LONG_RUN =
      Duration.ofSeconds(Long.getLong("containers.seconds", 600));

  /**
   * Matches fio's messages for data that differs from what it wrote. Any other error means that a
   * node failed.
   */
  private static final Pattern VERIFY_FAILURE =
      Pattern.compile("verify: bad|verify failed|bad magic|bad header|Invalid or incomplete");

  @TempDir(cleanup = CleanupMode.ON_SUCCESS)
  Path directory;

  @Test
  void theDocumentedExampleSurvivesContainerFaults() throws IOException, InterruptedException {
    run(EXAMPLE, List.of(Fault.CRASH, Fault.PAUSE, Fault.CUT_FROM_ZOOKEEPER), Duration.ZERO);
  }

  @Test
  void nodesSurviveTheLossOfTheirPathsToDiskServers() throws IOException, InterruptedException {
    run(SERVERS, List.of(Fault.CUT_FROM_A_DISK, Fault.DISK_SERVER_CRASH), Duration.ZERO);
  }

  @Repetition(of = "nodesSurviveTheLossOfTheirPathsToDiskServers")
  @Test
  void nodesWithDiskServersAlsoSurviveTheFaultsOfTheExample()
      throws IOException, InterruptedException {
    run(SERVERS, ContainerFaultInjector.ON_SERVERS, Duration.ZERO);
  }

  @Tag("nightly")
  @Test
  void theDocumentedExampleSurvivesALongRun() throws IOException, InterruptedException {
    run(EXAMPLE, ContainerFaultInjector.ON_FILES, LONG_RUN);
  }

  @Tag("nightly")
  @Test
  void nodesSurviveTheLossOfTheirPathsToDiskServersInALongRun()
      throws IOException, InterruptedException {
    run(SERVERS, ContainerFaultInjector.ON_SERVERS, LONG_RUN);
  }

  /** A host consists of a node, a ZooKeeper server and, on the first two hosts, a disk server. */
  @Test
  void threeHostsAreRebootedInTurnWithoutAnErrorOrACommand()
      throws IOException, InterruptedException {
    ComposeFile compose = ComposeFile.read(HOSTS, ContainerImages.built());
    Path disks = ContainerNodes.shared(directory.resolve("disks"));
    createArray(disks);
    try (ContainerNodes nodes = ContainerNodes.start(directory, compose, Duration.ofSeconds(20))) {
      try {
        nodes.awaitAllServing();
        new RollingReboot(nodes).run();
        stopCleanly(nodes);
      } catch (AssertionError | RuntimeException | IOException e) {
        System.out.println(nodes.logs());
        throw e;
      }
    }
    MemberFiles.assertEqualAndClean(List.of(disks.resolve("a"), disks.resolve("b")));
  }

  /** Injects each fault once, and then random faults until the time is up. */
  private void run(Path file, List<Fault> faults, Duration length)
      throws IOException, InterruptedException {
    long seed = Long.getLong("containers.seed", System.nanoTime());
    System.out.printf("ContainersIT: -Dcontainers.seed=%d%n", seed);
    SplittableGenerator random = Env.seeded(seed);
    ComposeFile compose = ComposeFile.read(file, ContainerImages.built());
    Path disks = ContainerNodes.shared(directory.resolve("disks"));
    createArray(disks);
    try (ContainerNodes nodes = ContainerNodes.start(directory, compose, SESSION)) {
      try {
        nodes.awaitAllServing();
        List<SoakWriteClient> clients = injectFaultsUnderLoad(nodes, faults, length, random);
        assertNoWriteLost(nodes, clients);
        assertThat(nodes.logs()).doesNotContain("Linux AIO");
        stopCleanly(nodes);
      } catch (AssertionError | RuntimeException | IOException e) {
        System.out.println(nodes.logs());
        throw e;
      }
    }
    MemberFiles.assertEqualAndClean(List.of(disks.resolve("a"), disks.resolve("b")));
  }

  /** Creates the array as the documentation describes. */
  private static void createArray(Path disks) throws IOException {
    List<Object> command =
        new ArrayList<>(List.of("docker", "run", "--rm", "-v", disks + ":/disks"));
    if (!ContainerNodes.user().isEmpty()) {
      command.add("--user=" + ContainerNodes.user());
    }
    command.addAll(
        List.of(
            "--entrypoint=sh",
            ContainerImages.built().get("MIRRORCTL_IMAGE"),
            "-c",
            "truncate -s 64M /disks/a /disks/b &&"
                + " mirrorctl create vol /disks/a /disks/b --cluster lab --assume-clean"
                + " --bitmap-chunk 256K --no-checksums"));
    Tool.of(command).run();
  }

  private static List<SoakWriteClient> injectFaultsUnderLoad(
      ContainerNodes nodes, List<Fault> faults, Duration length, SplittableGenerator random)
      throws IOException, InterruptedException {
    List<SoakWriteClient> clients = new ArrayList<>();
    for (int i = 0; i < nodes.count(); i++) {
      var ledger = new BlockWriteLedger(i, nodes.count(), BLOCKS);
      clients.add(new SoakWriteClient(nodes, "ledger" + i, ledger, random.split()));
    }
    var reader = new SoakVerifyingReader(nodes, clients, random.split());
    var injector = new ContainerFaultInjector(nodes, SESSION, random.split());
    try {
      long end = System.nanoTime() + length.toNanos();
      for (int i = 0; i < faults.size() || System.nanoTime() < end; i++) {
        injector.inject(faults.get(i < faults.size() ? i : random.nextInt(faults.size())));
        writeAndVerifyWithFio(nodes, random);
        clients.forEach(SoakWriteClient::rethrowFailure);
        reader.rethrowFailure();
      }
      for (SoakWriteClient client : clients) {
        client.stop();
      }
      reader.stop();
      return clients;
    } finally {
      for (SoakWriteClient client : clients) {
        client.close();
      }
    }
  }

  /**
   * Writes with fio through one node, and verifies the data through another. fio cannot be given a
   * certificate, so another client checks the published port.
   */
  private static void writeAndVerifyWithFio(ContainerNodes nodes, SplittableGenerator random)
      throws InterruptedException {
    nodes.await(
        "two nodes serve fio",
        () -> {
          int seed = random.nextInt(1, Integer.MAX_VALUE);
          int writer = random.nextInt(nodes.count());
          int reader = (writer + 1) % nodes.count();
          return fio(nodes.uri(writer), seed, "--do_verify=0", "--end_fsync=1")
              && fio(nodes.uri(reader), seed, "--verify_only")
              && servesAtItsPort(nodes, reader);
        });
  }

  /** Returns whether a client with a certificate is served. One without must be refused. */
  private static boolean servesAtItsPort(ContainerNodes nodes, int node) {
    String export =
        "://localhost:%d/%s".formatted(nodes.node(node).publishedPort(), ContainerNodes.ARRAY);
    assertThat(Tool.of("nbdinfo", "--size", "nbd" + export).runUnchecked().status()).isNotZero();
    String uri = "nbds%s?tls-certificates=%s".formatted(export, nodes.clientCertificates());
    return Tool.of("nbdinfo", "--size", uri).runUnchecked().status() == 0;
  }

  /** Runs fio, and returns whether the node served the whole run. */
  private static boolean fio(String uri, int seed, String... more) {
    List<Object> command =
        new ArrayList<>(
            List.of(
                "fio",
                "--name=containers",
                "--ioengine=nbd",
                "--uri=" + uri,
                "--rw=randwrite",
                "--bs=16k",
                "--iodepth=8",
                "--offset=" + FIO_START,
                "--size=4m",
                "--randseed=" + seed,
                "--verify=crc32c",
                "--verify_fatal=1",
                "--verify_state_save=0"));
    command.addAll(List.of(more));
    Tool.Output output = Tool.of(command).runUnchecked();
    assertThat(output.toString()).doesNotContainPattern(VERIFY_FAILURE);
    return output.status() == 0;
  }

  private static void assertNoWriteLost(ContainerNodes nodes, List<SoakWriteClient> clients)
      throws InterruptedException {
    nodes.await("the disks are in sync", () -> isInSync(nodes, 0));
    for (SoakWriteClient client : clients) {
      System.out.printf("ContainersIT: %s%n", client.summary());
      for (int node = 0; node < nodes.count(); node++) {
        int nodeIndex = node;
        nodes.await(
            "%s is read through %s".formatted(client.summary(), ContainerNodes.name(node)),
            () -> tryVerify(client, nodeIndex));
      }
      assertThat(client.checks()).as(client.summary()).isPositive();
    }
  }

  private static boolean isInSync(ContainerNodes nodes, int node) throws InterruptedException {
    try {
      nodes.awaitInSync(node);
      return true;
    } catch (IOException e) {
      return false; // The node is unreachable.
    }
  }

  private static boolean tryVerify(SoakWriteClient client, int node) {
    try {
      client.check(node);
      return true;
    } catch (IOException e) {
      return false; // The node is unreachable.
    }
  }

  /**
   * Stops the nodes cleanly. Each node may have taken over from another node, and then resyncs the
   * chunks that the other node left dirty.
   */
  private static void stopCleanly(ContainerNodes nodes) throws InterruptedException {
    for (int node = 0; node < nodes.count(); node++) {
      int nodeIndex = node;
      ServiceContainer container = nodes.node(node);
      nodes.await(container.name() + " has nothing to copy", () -> isInSync(nodes, nodeIndex));
      nodes.await(container.name() + " is healthy", container::isHealthy);
      assertThat(container.terminate()).as(container::getLogs).isZero();
    }
  }
}
