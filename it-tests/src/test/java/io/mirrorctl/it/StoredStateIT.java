package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.setup.SetupInDirectory;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * Tests that this build and the latest release each understand what the other has stored. A record
 * that cannot be read usually counts as empty, so each test checks behavior that needs the record.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class StoredStateIT {
  private static final ExclusiveClientAttachLock.Client HOLDER =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "holder");
  private static final ExclusiveClientAttachLock.Client STRANGER =
      new ExclusiveClientAttachLock.Client(new UUID(2, 2), "stranger");

  /** A version of the program. */
  enum Build {
    RELEASED,
    CURRENT;

    Build other() {
      return this == RELEASED ? CURRENT : RELEASED;
    }

    List<String> command() throws IOException {
      return this == RELEASED
          ? ReleasedProgram.of(ReleasedProgram.FOURTH).command()
          : Jvm.mirrorctl();
    }

    /** Returns a class path on which this version precedes the test classes. */
    String classPath() throws IOException {
      return this == RELEASED
          ? ReleasedProgram.of(ReleasedProgram.FOURTH).classPath()
              + File.pathSeparator
              + Path.of("target/test-classes").toAbsolutePath()
          : Jvm.classPath();
    }
  }

  @TempDir Path directory;
  private final List<NodeProcess> started = new ArrayList<>();

  @AfterEach
  void stop() {
    started.reversed().forEach(NodeProcess::close);
  }

  /** The opposite direction loses the checksums, because this build converts them. */
  @Test
  void aStandaloneNodeContinuesWithTheStateOfTheReleasedBuild() throws Exception {
    Build writer = Build.RELEASED;
    Path a = disk("m/a");
    Path b = disk("m/b");
    Path replacement = disk("elsewhere/c");
    tool(writer, "create", "m", a, b, "--checksums", "--assume-clean").run();
    Object[] options = {"--assemble", MemberFiles.assemble("m", List.of(a, b))};
    List<Path> others = MemberFiles.create(16 << 20, disk("r/d"), disk("r/e"));

    NodeProcess node = start(writer, "n1", options);
    run(writer, node, "assemble", "r", others.getFirst(), others.getLast(), "--remember");
    ClusterNodes.ask(node, new NodeRequest.Stop("r"));
    Path hidden = Files.move(others.getLast(), directory.resolve("hidden"));
    run(writer, node, "assemble", "r", others.getFirst(), others.getLast(), "--run");
    ChecksumArrays.write(node, 0, 'x');
    run(writer, node, "replace", "m", b, "--with", replacement, "--wait");
    ChecksumArrays.awaitChecksums(node);
    MemberFiles.corrupt(a, 4 << 20);
    MemberFiles.corrupt(replacement, 4 << 20);
    ChecksumArrays.checkAndRepair(node);
    List<DamageReport.Entry> damage = damage(node);
    assertThat(damage)
        .extracting(DamageReport.Entry::kind)
        .containsExactly(DamageReport.Kind.DAMAGED);
    attach(node, HOLDER, false).close();
    assertThat(node.terminate()).as(node.log()).isZero();
    MemberFiles.corrupt(a, 0);

    NodeProcess next = start(writer.other(), "n1", options);
    ClusterNodes.awaitExport(next);
    assertThat(ClusterNodes.detail(next).members())
        .as("the last known disks include the replacement, which the configuration omits")
        .extracting(ArrayDetail.Member::path)
        .contains(replacement.toString());
    assertThat(damage(next)).isEqualTo(damage);
    assertOnlyTheHolderMayReconnect(next);
    // With two copies, only a stored checksum identifies the correct one.
    // The conversion may mend the block before the check does.
    ChecksumArrays.checkAndRepair(next);
    assertThat(MemberFiles.sameData(a, replacement)).isTrue();
    ChecksumArrays.assertFilledWith(next, 0, 'x');

    // The remembered array starts, and only a failure that is recorded as transient permits a
    // re-add.
    assertThat(remembered(next)).containsExactly("r");
    ClusterNodes.eventually(
        "the start", () -> ClusterNodes.detail(next, "r").members().size() == 1);
    Files.move(hidden, others.getLast());
    ClusterNodes.eventually(
        "the re-add", () -> ClusterNodes.detail(next, "r").members().size() == 2);
  }

  @ParameterizedTest
  @EnumSource
  void aClusterNodeContinuesWithTheRecordsOfTheOtherBuild(Build writer) throws Exception {
    Build reader = writer.other();
    Path a = disk("m/a");
    Path b = disk("m/b");
    var create =
        new ArrayList<Object>(List.of("create", "m", a, b, "--cluster=c", "--assume-clean"));
    if (writer == Build.CURRENT) {
      create.add("--no-checksums"); // The release cannot share an array with combined checksums.
    }
    tool(writer, create.toArray()).run();
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      Object[] options = {
        "--cluster=c", "--session-timeout=20s", "--zookeeper", zookeeper.connectString()
      };
      NodeProcess one = start(writer, "n1", options);
      run(writer, one, "assemble", "m", a, b, "--coherent", "--remember");
      ClusterNodes.ask(one, new NodeRequest.Stop("m"));
      Path hidden = Files.move(b, directory.resolve("hidden"));
      run(writer, one, "assemble", "m", a, b, "--coherent", "--run");
      ChecksumArrays.write(one, 0, 'x');
      attach(one, HOLDER, false).close();
      assertThat(one.terminate()).as(one.log()).isZero();

      // Only the record of the in-sync members permits an automatic start with one disk.
      NodeProcess upgraded = start(reader, "n1", options);
      ClusterNodes.awaitExport(upgraded);
      assertThat(remembered(upgraded)).containsExactly("m");
      assertOnlyTheHolderMayReconnect(upgraded);
      ChecksumArrays.assertFilledWith(upgraded, 0, 'x');

      // The nodes can share the array only if both have read that it is coherent.
      NodeProcess beside = start(writer, "n2", options);
      ChecksumArrays.write(beside, ChecksumArrays.MIB, 'y');
      ChecksumArrays.assertFilledWith(upgraded, ChecksumArrays.MIB, 'y');

      // The re-add needs the failure record, and the consent of both nodes in it.
      Files.move(hidden, b);
      ClusterNodes.eventually(
          "the re-add", () -> ClusterNodes.states(upgraded).equals(List.of("in-sync", "in-sync")));

      run(writer, beside, "fail", "m", a);
      run(writer, beside, "stop", "m", "--forget");
      ClusterNodes.eventually(
          "the stop", () -> ClusterNodes.ask(upgraded, new NodeRequest.Status()).isEmpty());
      assertThat(remembered(upgraded)).isEmpty();
      Files.move(b, hidden);
      Tool.Output stale =
          tool(reader, "assemble", "m", a, "--run", "--socket", upgraded.ready().socket())
              .runUnchecked();
      assertThat(stale.status()).as(stale.toString()).isEqualTo(ExitCode.PROTECTED.code());
      stop();
    }
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @EnumSource
  void setupContinuesWithTheFilesOfTheOtherBuild(Build writer) throws Exception {
    Path etc = directory.resolve("h1/etc/mirrorctl");
    Path cluster = etc.resolve("lab.cluster");
    setup(
        writer,
        "h1",
        "--cluster=lab",
        "--hosts=h1=192.0.2.1,h2=192.0.2.2,h3=192.0.2.3",
        "--tls",
        "--disk",
        disk("m/a"));
    String definition = Files.readString(cluster);
    String identity = Files.readString(etc.resolve("host.pem"));
    // The encoding of the key may change, but the host must keep its certificate.
    String certificate = identity.substring(identity.indexOf("-----BEGIN CERTIFICATE"));

    setup(writer.other(), "h2", "--join", cluster);
    assertThat(directory.resolve("h2/etc/mirrorctl/lab.cluster")).hasContent(definition);

    // This command needs the stored disk, and rewrites the files from the stored settings.
    setup(writer.other(), "h1", "--remove-disk", "a");
    assertThat(cluster).hasContent(definition);
    assertThat(etc.resolve("host.pem")).content().contains(certificate);

    // Setup deletes only the files that its state records as unedited.
    setup(writer, "h2", "--remove");
    assertThat(directory.resolve("h2/etc/mirrorctl/node.yaml")).doesNotExist();
    assertThat(directory.resolve("h2/etc/mirrorctl/zoo.cfg")).doesNotExist();
  }

  private void setup(Build build, String host, Object... arguments) throws IOException {
    Path root = directory.resolve(host);
    Files.createDirectories(root.resolve("etc"));
    Files.createDirectories(root.resolve("run/systemd/system"));
    List<Object> command =
        new ArrayList<>(Jvm.java("-cp", build.classPath(), SetupInDirectory.class.getName()));
    command.addAll(List.of(root, "setup"));
    command.addAll(List.of(arguments));
    Tool.of(command).run();
  }

  /** Creates a blank disk. A node finds an unlisted disk only in the directory of a known one. */
  private Path disk(String name) throws IOException {
    Path disk = directory.resolve(name);
    Files.createDirectories(disk.getParent());
    Tool.of("truncate", "-s", "16M", disk).run();
    return disk;
  }

  private NodeProcess start(Build build, String name, Object... more) throws IOException {
    List<String> command =
        new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory + "/state"));
    command.addAll(build.command());
    command.addAll(List.of("node", "--name", name, "--socket", directory + "/" + name + ".sock"));
    command.addAll(List.of("--nbd", "unix:" + directory.resolve(name + ".nbd")));
    List.of(more).forEach(argument -> command.add(argument.toString()));
    NodeProcess node = NodeProcess.ofCommand(directory.resolve(name + build + ".log"), command);
    started.add(node);
    return node;
  }

  private static Tool tool(Build build, Object... arguments) throws IOException {
    List<Object> command = new ArrayList<>(build.command());
    command.addAll(List.of(arguments));
    return Tool.of(command);
  }

  private static void run(Build build, NodeProcess node, Object... arguments) throws IOException {
    List<Object> all = new ArrayList<>(List.of(arguments));
    all.addAll(List.of("--socket", node.ready().socket()));
    tool(build, all.toArray()).run();
  }

  private static Set<String> remembered(NodeProcess node) throws Exception {
    return ClusterNodes.ask(node, new NodeRequest.Autostart()).remembered();
  }

  private static List<DamageReport.Entry> damage(NodeProcess node) throws Exception {
    return ClusterNodes.ask(node, new NodeRequest.Damage("m", false)).entries();
  }

  /** A node that has lost the claim refuses both clients. */
  private static void assertOnlyTheHolderMayReconnect(NodeProcess node) throws IOException {
    assertThatThrownBy(() -> attach(node, STRANGER, true).close()).isInstanceOf(IOException.class);
    attach(node, HOLDER, true).detach();
  }

  private static NbdDevice attach(
      NodeProcess node, ExclusiveClientAttachLock.Client client, boolean reconnecting)
      throws IOException {
    return NbdDevice.attach(
        NbdUri.parse(node.ready().uri("m")),
        NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO),
        client,
        reconnecting,
        Env.system());
  }
}
