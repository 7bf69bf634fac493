package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import org.jspecify.annotations.Nullable;

/**
 * A fixture of two node processes that serve targets together over an interlink, with a ZooKeeper
 * server in the test process. Each node's connections to the other node and to ZooKeeper can be
 * cut.
 *
 * <p>Each target has its own mode and array. The disk servers reject dead nodes.
 */
final class MultiHeadFixture implements AutoCloseable {
  /** Long enough that no session expires if the machine stalls for 5 s. */
  private static final Duration SESSION = Duration.ofSeconds(9);

  private static final long DISK_BYTES = 16 << 20;

  /** The address on which a node listens for the other node, which connects through a proxy. */
  private static final String BACKEND_ADDRESS = "127.0.0.2";

  /** Only code of the optimizing compiler uses the AES instructions. */
  private static final String FAST_TLS =
      " -XX:TieredStopAtLevel=4 -XX:CompileCommand=quiet"
          + " -XX:CompileCommand=CompileThresholdScaling,com.sun.crypto.provider.*::*,0.002";

  private final Path directory;
  private final List<Lun> luns = new ArrayList<>();
  private final EmbeddedZooKeeper zookeeper;
  private final Certificates certificates;
  private final List<Head> heads = new ArrayList<>();

  /** The release that the second node runs, or null for the current build. */
  private final @Nullable ReleasedProgram secondRelease;

  /** Whether the nodes use the processor's instructions for TLS, as installed nodes do. */
  private boolean hasFastTls;

  /** LUN 0 of a target. */
  record Lun(
      IscsiTargetMultipathMode mode, String array, List<Path> files, List<FencingDisk> disks) {
    String target() {
      return "iqn.2026-01.com.example:" + array;
    }
  }

  /** A node and its connections to ZooKeeper and to the other node. */
  final class Head implements AutoCloseable {
    final TcpProxy link = new TcpProxy(zookeeper.connectString());

    /** The proxy through which the other node connects to this node. */
    final TcpProxy interlink = TcpProxy.toSamePortOn(BACKEND_ADDRESS);

    /** The proxies to the second disk of each array. */
    private final List<TcpProxy> diskProxies =
        luns.stream().map(lun -> new TcpProxy(lun.disks().get(1).address())).toList();

    final String name;
    final String portal;
    private NodeProcess node;

    private Head(String name) throws IOException {
      this.name = name;
      this.portal = "127.0.0.1:" + FreePorts.next();
    }

    private void start() throws IOException {
      // The node resolves its own name to its listen address, and the other node's name to the
      // proxy.
      Path hosts = directory.resolve(name + ".hosts");
      var known = new ArrayList<>(List.of("127.0.0.1 localhost " + hostName()));
      heads.forEach(
          head -> known.add((head == this ? BACKEND_ADDRESS : "127.0.0.1") + " " + head.name));
      Files.write(hosts, known);
      var arguments = new ArrayList<Object>(List.of("--cluster", "c", "--name", name));
      arguments.addAll(List.of("--zookeeper", link.connectString()));
      arguments.addAll(List.of("--session-timeout", SESSION.toSeconds() + "s"));
      arguments.addAll(List.of("--socket", directory.resolve(name + ".sock")));
      arguments.addAll(List.of("--iscsi", portal, "--coherent"));
      arguments.addAll(List.of("--interlink", name + ":" + interlink.port()));
      arguments.addAll(List.of("--interlink-cert", certificates.file(name + "-cert.pem")));
      arguments.addAll(List.of("--interlink-key", certificates.file(name + "-key.pem")));
      arguments.addAll(List.of("--interlink-ca", certificates.file("ca-cert.pem")));
      for (Lun lun : luns) {
        String first = FencingDisk.uri(lun.disks().get(0).address());
        arguments.addAll(List.of("--assemble", lun.array() + "=" + first + "," + secondDisk(lun)));
      }
      // Unlike the other variables of its kind, this one overrides the command line.
      String variable =
          "_JAVA_OPTIONS=-Djdk.net.hosts.file=" + hosts + (hasFastTls ? FAST_TLS : "");
      Path log = directory.resolve(name + ".log");
      if (secondRelease == null || heads.indexOf(this) == 0) {
        node = NodeProcess.startWith(variable, log, arguments.toArray());
      } else {
        arguments.addFirst("node");
        var command = new ArrayList<>(List.of("env", variable));
        command.addAll(secondRelease.command(arguments.toArray()));
        node = NodeProcess.ofCommand(log, command);
      }
    }

    private String secondDisk(Lun lun) {
      return FencingDisk.uri(diskProxies.get(luns.indexOf(lun)).connectString());
    }

    /**
     * Cuts this node's path to the second disk of every array. The other node still reaches those
     * disks.
     */
    void cutDisks() {
      diskProxies.forEach(TcpProxy::cut);
    }

    void restoreDisks() {
      diskProxies.forEach(TcpProxy::restore);
    }

    NodeProcess node() {
      return node;
    }

    <A> A ask(NodeRequest<A> request) throws IOException, InterruptedException {
      return new NodeClient(node.ready().socket()).call(request);
    }

    IscsiHeadsStatus status() throws IOException, InterruptedException {
      return ask(new NodeRequest.Heads());
    }

    /** Returns whether this node is the master of all LUNs. */
    boolean isMaster() throws IOException, InterruptedException {
      return status().luns().stream().allMatch(lun -> lun.master().equals(Optional.of(name)));
    }

    /** Returns whether this node knows that the other node is down. */
    boolean isAlone() throws IOException, InterruptedException {
      return status().heads().stream().filter(head -> !head.state().equals("away")).count() == 1;
    }

    /** Returns whether this node has no array in use. */
    boolean hasNoArray() throws IOException, InterruptedException {
      for (Lun lun : luns) {
        try {
          var _ = ask(new NodeRequest.Detail(lun.array()));
          return false;
        } catch (CommandException e) {
          // This is expected.
        }
      }
      return true;
    }

    /** Stops the array on this node, so that only the other node uses it. */
    void stopArray(Lun lun) throws IOException, InterruptedException {
      var _ = ask(new NodeRequest.Stop(lun.array()));
    }

    /** Shrinks or grows an array, discarding any data beyond its new end. */
    void resize(Lun lun, long bytes) throws IOException, InterruptedException {
      var _ =
          ask(
              new NodeRequest.Grow(
                  lun.array(), OptionalInt.empty(), OptionalLong.of(bytes), true, true));
    }

    /** Returns whether this node is connected to the other node over the interlink. */
    boolean isLinked() throws IOException, InterruptedException {
      return status().link().filter(link -> link.state().equals("up")).isPresent();
    }

    /** Returns whether this node reports that both nodes serve all LUNs. */
    private boolean seesAllUp() throws IOException, InterruptedException {
      IscsiHeadsStatus now = status();
      return isLinked()
          && now.state().equals("ha")
          && now.luns().stream().allMatch(lun -> lun.master().isPresent());
    }

    /** Waits until this node has nothing left to copy. */
    private void awaitIdle() throws IOException, InterruptedException {
      for (Lun lun : luns) {
        var _ =
            ask(
                new NodeRequest.Wait(
                    lun.array(),
                    NodeRequest.Wait.Until.IDLE,
                    OptionalLong.of(TestTimeout.AFTER.toMillis())));
      }
    }

    @Override
    public void close() {
      if (node != null) {
        node.close();
      }
      diskProxies.forEach(TcpProxy::close);
      interlink.close();
      link.close();
    }
  }

  private MultiHeadFixture(
      Path directory,
      List<IscsiTargetMultipathMode> modes,
      long diskBytes,
      @Nullable ReleasedProgram secondRelease)
      throws IOException, InterruptedException {
    this.directory = directory;
    this.secondRelease = secondRelease;
    for (IscsiTargetMultipathMode mode : modes) {
      String name = mode.name().toLowerCase(Locale.ROOT).replace('_', '-');
      List<Path> files =
          MemberFiles.createShared(
              diskBytes, directory.resolve(name + 1), directory.resolve(name + 2));
      var disks = new ArrayList<FencingDisk>();
      for (Path file : files) {
        disks.add(new FencingDisk(file));
      }
      luns.add(new Lun(mode, name, files, disks));
    }
    certificates = new Certificates(directory.resolve("certificates"), "n1");
    zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
  }

  /**
   * Starts both nodes, with a target for each of these modes.
   *
   * @param directory for all files; its path must be short enough for a socket
   */
  static MultiHeadFixture start(Path directory, List<IscsiTargetMultipathMode> modes)
      throws IOException, InterruptedException {
    return start(directory, modes, DISK_BYTES);
  }

  /** Starts both nodes, with disks of the given size. */
  static MultiHeadFixture start(
      Path directory, List<IscsiTargetMultipathMode> modes, long diskBytes)
      throws IOException, InterruptedException {
    return start(new MultiHeadFixture(directory, modes, diskBytes, null));
  }

  /** Starts both nodes, with the second node running an earlier release. */
  static MultiHeadFixture start(
      Path directory, List<IscsiTargetMultipathMode> modes, ReleasedProgram secondRelease)
      throws IOException, InterruptedException {
    return start(new MultiHeadFixture(directory, modes, DISK_BYTES, secondRelease));
  }

  /**
   * Starts nodes that can forward many megabytes at once. Other nodes encrypt so slowly that such a
   * write can miss its deadline on a busy machine.
   */
  static MultiHeadFixture startWithFastTls(
      Path directory, List<IscsiTargetMultipathMode> modes, long diskBytes)
      throws IOException, InterruptedException {
    var fixture = new MultiHeadFixture(directory, modes, diskBytes, null);
    fixture.hasFastTls = true;
    return start(fixture);
  }

  private static MultiHeadFixture start(MultiHeadFixture fixture)
      throws IOException, InterruptedException {
    try {
      for (String name : List.of("n1", "n2")) {
        fixture.certificates.sign(name, "ec", "DNS:" + name);
        fixture.heads.add(fixture.new Head(name));
      }
      for (Head head : fixture.heads) {
        head.start();
      }
      fixture.createTargets();
      return fixture;
    } catch (IOException | InterruptedException | RuntimeException | Error e) {
      fixture.close();
      throw e;
    }
  }

  private void createTargets() throws IOException, InterruptedException {
    for (int i = 0; i < luns.size(); i++) {
      Lun lun = luns.get(i);
      change(0, new TargetChangeRequest.Create(lun.target(), Optional.of(lun.mode())));
      change(i % 2, new TargetChangeRequest.Map(lun.target(), lun.array()));
      change(1, TestInitiators.allowAny(lun.target()));
    }
    awaitAllUp();
  }

  private void change(int head, TargetChangeRequest change)
      throws IOException, InterruptedException {
    var _ = heads.get(head).ask(new NodeRequest.ChangeTarget(change));
  }

  private static String hostName() throws IOException {
    return InetAddress.getLocalHost().getHostName();
  }

  Head head(int number) {
    return heads.get(number);
  }

  List<Lun> luns() {
    return luns;
  }

  /** Returns the portals, starting with that of the given head. */
  List<String> portals(int first) {
    return List.of(heads.get(first).portal, heads.get(1 - first).portal);
  }

  /** Waits until both heads serve all LUNs and are connected to each other. */
  void awaitAllUp() {
    for (Head head : heads) {
      await("all is up").ignoreExceptions().atMost(TestTimeout.AFTER).until(head::seesAllUp);
    }
  }

  /** Cuts the interlink, so that the nodes can communicate only through ZooKeeper. */
  void cutInterlink() {
    heads.forEach(head -> head.interlink.cut());
  }

  /** Blocks all traffic on the interlink without closing any connection. */
  void silenceInterlink() {
    heads.forEach(head -> head.interlink.hold());
  }

  void restoreInterlink() {
    heads.forEach(head -> head.interlink.restore());
  }

  /** Makes one disk of each array return errors from now on. */
  void failDisks() {
    luns.forEach(lun -> lun.disks().get(1).fail());
  }

  /** Stops the injected disk errors. */
  void clearDiskFaults() {
    luns.forEach(lun -> lun.disks().get(1).heal());
  }

  /**
   * Re-adds failed disks, and waits until both heads report all disks as in sync. A head that has
   * just been resumed still reports the state from before its pause.
   */
  void awaitDisks() {
    for (Lun lun : luns) {
      await("both disks of " + lun.array())
          .ignoreExceptions()
          .atMost(TestTimeout.AFTER)
          .until(() -> reAddAndCheckSync(lun));
    }
  }

  private boolean reAddAndCheckSync(Lun lun) throws IOException, InterruptedException {
    List<ArrayDetail.Member> members =
        heads.get(0).ask(new NodeRequest.Detail(lun.array())).members();
    if (members.stream().anyMatch(member -> member.state().equals("faulty"))) {
      var _ = heads.get(0).ask(new NodeRequest.ReAdd(lun.array(), heads.get(0).secondDisk(lun)));
    }
    return areBothInSync(members)
        && areBothInSync(heads.get(1).ask(new NodeRequest.Detail(lun.array())).members());
  }

  private static boolean areBothInSync(List<ArrayDetail.Member> members) {
    return members.stream().filter(member -> member.state().equals("in-sync")).count() == 2;
  }

  /** Returns the logs of the nodes, for a failure message. */
  String logs() {
    var text = new StringBuilder();
    for (Head head : heads) {
      text.append("--- ").append(head.name).append('\n').append(head.node.log());
    }
    return text.toString();
  }

  /**
   * Stops both nodes, and asserts that they report no errors and that the disks of each array are
   * identical.
   */
  void stopAndVerify() throws IOException, InterruptedException {
    for (Head head : heads) {
      head.awaitIdle(); // The resync after a node's death may still be running.
    }
    for (Head head : heads) {
      assertThat(head.node.terminate()).as(logs()).isZero();
    }
    for (Lun lun : luns) {
      assertThat(MemberFiles.sameData(lun.files().get(0), lun.files().get(1)))
          .as(lun.array())
          .isTrue();
    }
  }

  @Override
  public void close() throws IOException {
    heads.reversed().forEach(Head::close);
    zookeeper.close();
    for (Lun lun : luns) {
      for (FencingDisk disk : lun.disks()) {
        disk.close();
      }
    }
  }
}
