package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.GiveUp;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.targets.HeadsStatus;
import io.mirrorctl.node.targets.TargetChange;
import io.mirrorctl.node.targets.TargetMode;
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
 * Two nodes that serve targets together, each a process, with an interlink between them, and a
 * ZooKeeper in this one. What each of them says to the other one and to ZooKeeper can be cut.
 *
 * <p>Each target has a mode and an array of its own. Disk servers refuse nodes that are dead.
 */
final class JointHeads implements AutoCloseable {
  /** A machine that halts for 5 s ends none. */
  private static final Duration SESSION = Duration.ofSeconds(9);

  private static final long DISK_BYTES = 16 << 20;

  /** Where a node listens for the other one, which finds a proxy in front of it. */
  private static final String BEHIND = "127.0.0.2";

  private final Path directory;
  private final List<Lun> luns = new ArrayList<>();
  private final EmbeddedZooKeeper zookeeper;
  private final Certificates certificates;
  private final List<Head> heads = new ArrayList<>();

  /** What the second node runs; null for the present program. */
  private final @Nullable ReleasedProgram second;

  /** LUN 0 of a target. */
  record Lun(TargetMode mode, String array, List<Path> files, List<FencingDisk> disks) {
    String target() {
      return "iqn.2026-01.com.example:" + array;
    }
  }

  /** A node, and its ways to ZooKeeper and to the other node. */
  final class Head implements AutoCloseable {
    final TcpProxy link = new TcpProxy(zookeeper.connectString());

    /** By which the other node connects to this one. */
    final TcpProxy interlink = TcpProxy.beforeSamePortOf(BEHIND);

    /** To the second disk of each array. */
    private final List<TcpProxy> ways =
        luns.stream().map(lun -> new TcpProxy(lun.disks().get(1).address())).toList();

    final String name;
    final String portal;
    private NodeProcess node;

    private Head(String name) throws IOException {
      this.name = name;
      this.portal = "127.0.0.1:" + FreePorts.next();
    }

    private void start() throws IOException {
      // it knows itself by one address, and the other node by that of the proxy
      Path hosts = directory.resolve(name + ".hosts");
      var known = new ArrayList<>(List.of("127.0.0.1 localhost " + hostName()));
      heads.forEach(head -> known.add((head == this ? BEHIND : "127.0.0.1") + " " + head.name));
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
      String variable = "JDK_JAVA_OPTIONS=-Djdk.net.hosts.file=" + hosts;
      Path log = directory.resolve(name + ".log");
      if (second == null || heads.indexOf(this) == 0) {
        node = NodeProcess.startWith(variable, log, arguments.toArray());
      } else {
        arguments.addFirst("node");
        var command = new ArrayList<>(List.of("env", variable));
        command.addAll(second.command(arguments.toArray()));
        node = NodeProcess.ofCommand(log, command);
      }
    }

    private String secondDisk(Lun lun) {
      return FencingDisk.uri(ways.get(luns.indexOf(lun)).connectString());
    }

    /** It reaches the second disk of no array any more, which the other node does. */
    void cutDisks() {
      ways.forEach(TcpProxy::cut);
    }

    void restoreDisks() {
      ways.forEach(TcpProxy::restore);
    }

    NodeProcess node() {
      return node;
    }

    <A> A ask(NodeRequest<A> request) throws IOException, InterruptedException {
      return new NodeClient(node.ready().socket()).ask(request);
    }

    HeadsStatus status() throws IOException, InterruptedException {
      return ask(new NodeRequest.Heads());
    }

    /** Whether it is the master of all LUNs. */
    boolean isMaster() throws IOException, InterruptedException {
      return status().luns().stream().allMatch(lun -> lun.master().equals(Optional.of(name)));
    }

    /** Whether it knows that the other one is away. */
    boolean isAlone() throws IOException, InterruptedException {
      return status().heads().stream().filter(head -> !head.state().equals("away")).count() == 1;
    }

    /** Whether it has no array in use. */
    boolean hasNoArray() throws IOException, InterruptedException {
      for (Lun lun : luns) {
        try {
          var _ = ask(new NodeRequest.Detail(lun.array()));
          return false;
        } catch (CommandException e) {
          // as it should be
        }
      }
      return true;
    }

    /** Leaves the array to the other node. */
    void stopArray(Lun lun) throws IOException, InterruptedException {
      var _ = ask(new NodeRequest.Stop(lun.array()));
    }

    /** Makes an array smaller or larger, with what lies behind its new end. */
    void resize(Lun lun, long bytes) throws IOException, InterruptedException {
      var _ =
          ask(
              new NodeRequest.Grow(
                  lun.array(), OptionalInt.empty(), OptionalLong.of(bytes), true, true));
    }

    /** Whether it hears the other one over the interlink. */
    boolean isLinked() throws IOException, InterruptedException {
      return status().link().filter(link -> link.state().equals("up")).isPresent();
    }

    /** Whether it knows that both serve all LUNs. */
    private boolean seesAllUp() throws IOException, InterruptedException {
      HeadsStatus now = status();
      return isLinked()
          && now.state().equals("ha")
          && now.luns().stream().allMatch(lun -> lun.master().isPresent());
    }

    /** Returns when it has nothing left to copy. */
    private void awaitIdle() throws IOException, InterruptedException {
      for (Lun lun : luns) {
        var _ =
            ask(
                new NodeRequest.Wait(
                    lun.array(),
                    NodeRequest.Wait.Until.IDLE,
                    OptionalLong.of(GiveUp.AFTER.toMillis())));
      }
    }

    @Override
    public void close() {
      if (node != null) {
        node.close();
      }
      ways.forEach(TcpProxy::close);
      interlink.close();
      link.close();
    }
  }

  private JointHeads(
      Path directory, List<TargetMode> modes, long diskBytes, @Nullable ReleasedProgram second)
      throws IOException, InterruptedException {
    this.directory = directory;
    this.second = second;
    for (TargetMode mode : modes) {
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
    zookeeper = SharedNodes.zookeeper(directory.resolve("zk"));
  }

  /**
   * Starts both nodes, with a target for each of these modes.
   *
   * @param directory for all files; its path must be short enough for a socket
   */
  static JointHeads start(Path directory, List<TargetMode> modes)
      throws IOException, InterruptedException {
    return start(directory, modes, DISK_BYTES);
  }

  /** The same with disks of another size. */
  static JointHeads start(Path directory, List<TargetMode> modes, long diskBytes)
      throws IOException, InterruptedException {
    return start(new JointHeads(directory, modes, diskBytes, null));
  }

  /** The same with a second node of an earlier release. */
  static JointHeads start(Path directory, List<TargetMode> modes, ReleasedProgram second)
      throws IOException, InterruptedException {
    return start(new JointHeads(directory, modes, DISK_BYTES, second));
  }

  private static JointHeads start(JointHeads joint) throws IOException, InterruptedException {
    try {
      for (String name : List.of("n1", "n2")) {
        joint.certificates.sign(name, "ec", "DNS:" + name);
        joint.heads.add(joint.new Head(name));
      }
      for (Head head : joint.heads) {
        head.start();
      }
      joint.offer();
      return joint;
    } catch (IOException | InterruptedException | RuntimeException | Error e) {
      joint.close();
      throw e;
    }
  }

  private void offer() throws IOException, InterruptedException {
    for (int i = 0; i < luns.size(); i++) {
      Lun lun = luns.get(i);
      change(0, new TargetChange.Create(lun.target(), Optional.of(lun.mode())));
      change(i % 2, new TargetChange.Map(lun.target(), lun.array()));
      change(1, new TargetChange.Allow(lun.target(), TargetChange.ANY));
    }
    awaitAllUp();
  }

  private void change(int head, TargetChange change) throws IOException, InterruptedException {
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

  /** The portals, that of this head first. */
  List<String> portals(int first) {
    return List.of(heads.get(first).portal, heads.get(1 - first).portal);
  }

  /** Returns when both heads serve all LUNs, and are connected. */
  void awaitAllUp() {
    for (Head head : heads) {
      await("all is up").ignoreExceptions().atMost(GiveUp.AFTER).until(head::seesAllUp);
    }
  }

  /** The nodes hear nothing of each other any more but by ZooKeeper. */
  void cutInterlink() {
    heads.forEach(head -> head.interlink.cut());
  }

  /** The same, and no connection breaks. */
  void silenceInterlink() {
    heads.forEach(head -> head.interlink.hold());
  }

  void restoreInterlink() {
    heads.forEach(head -> head.interlink.restore());
  }

  /** A disk of each array answers with errors from now on. */
  void failDisks() {
    luns.forEach(lun -> lun.disks().get(1).fail());
  }

  /** The disks are good again. */
  void mendDisks() {
    luns.forEach(lun -> lun.disks().get(1).heal());
  }

  /** Returns when all disks belong to their arrays; takes back those that have failed. */
  void awaitDisks() {
    for (Lun lun : luns) {
      await("both disks of " + lun.array())
          .ignoreExceptions()
          .atMost(GiveUp.AFTER)
          .until(() -> isWhole(lun));
    }
  }

  private boolean isWhole(Lun lun) throws IOException, InterruptedException {
    List<ArrayDetail.Member> members =
        heads.get(0).ask(new NodeRequest.Detail(lun.array())).members();
    if (members.stream().anyMatch(member -> member.state().equals("faulty"))) {
      var _ = heads.get(0).ask(new NodeRequest.ReAdd(lun.array(), heads.get(0).secondDisk(lun)));
    }
    return members.stream().filter(member -> member.state().equals("in-sync")).count() == 2;
  }

  /** What the nodes have said, for a failure. */
  String logs() {
    var text = new StringBuilder();
    for (Head head : heads) {
      text.append("--- ").append(head.name).append('\n').append(head.node.log());
    }
    return text.toString();
  }

  /** Ends both nodes, which have nothing to complain; the disks of each array are equal then. */
  void endCleanly() throws IOException, InterruptedException {
    for (Head head : heads) {
      head.awaitIdle(); // what a dead one left may still be copied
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
