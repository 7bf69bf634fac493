package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.lock.ForwardingStore;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.LongSession;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import io.mirrorctl.dlm.zookeeper.ZooKeeperTestSessions;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/**
 * A test fixture of in-process nodes that share an array on real files, with real ZooKeeper
 * servers.
 */
final class ClusterRig implements AutoCloseable {
  static final int CHUNK = 64 << 10;
  static final Duration AWAIT_TIMEOUT = TestTimeout.AFTER;

  /** A heartbeat whose lease lasts 3 s of {@link StallTolerantClock}. */
  static final Heartbeat FAST_HEARTBEAT = new Heartbeat(100, 5, 6);

  private static final int FILE_BYTES = 24 << 20;

  private final Path directory;
  private final int port = FreePorts.next();
  private EmbeddedZooKeeper servers;
  private Heartbeat heartbeat = FAST_HEARTBEAT;
  private boolean exactSessions;
  private WriteCoherenceMode coherence = WriteCoherenceMode.CLIENTS;
  private PathPolicy paths = PathPolicy.LEAVE;
  private final List<Path> files = new ArrayList<>();
  private final List<Node> nodes = new CopyOnWriteArrayList<>();

  /** The late writes of each node, which are kept for the lifetime of its process. */
  private final Map<Integer, LateWriteRegistry> lateWrites = new ConcurrentHashMap<>();

  private ClusterRig(Path directory) throws Exception {
    this.directory = directory;
    this.servers = EmbeddedZooKeeper.start(options());
  }

  /** Starts a fixture with an array of two identical members and the given number of slots. */
  static ClusterRig start(Path directory, int slots) throws Exception {
    return start(directory, slots, 2);
  }

  static ClusterRig start(Path directory, int slots, int members) throws Exception {
    var rig = new ClusterRig(directory);
    rig.create(slots, members);
    return rig;
  }

  /**
   * Returns a fixture with the same disks but other servers: a cluster of the same name that does
   * not know this one.
   */
  ClusterRig onOtherServers(Path otherDirectory) throws Exception {
    var other = new ClusterRig(otherDirectory);
    other.files.addAll(files);
    return other;
  }

  List<Path> files() {
    return files;
  }

  private void create(int slots, int members) throws IOException {
    List<FileDevice> devices = new ArrayList<>();
    for (int i = 0; i < members; i++) {
      Path file = directory.resolve("member" + i);
      try (var created = new RandomAccessFile(file.toFile(), "rw")) {
        created.setLength(FILE_BYTES);
      }
      files.add(file);
      devices.add(FileDevice.open(file, new DeviceAccess.Exclusive()));
    }
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:shared",
                devices,
                List.of(),
                List.of(),
                BitmapKind.CLUSTERED,
                slots,
                "c",
                CHUNK,
                0,
                true,
                false,
                false),
            Env.system())
        .write();
    for (FileDevice device : devices) {
      device.close();
    }
  }

  /** Creates a disk that is not a member yet. */
  Path newDisk(String name) throws IOException {
    Path file = directory.resolve(name);
    try (var created = new RandomAccessFile(file.toFile(), "rw")) {
      created.setLength(FILE_BYTES);
    }
    return file;
  }

  /** Sets the coherence mode of future nodes. */
  void coherence(WriteCoherenceMode other) {
    coherence = other;
  }

  /** Sets the heartbeat of future nodes. */
  void heartbeat(Heartbeat other) {
    heartbeat = other;
  }

  /** Makes the sessions of future nodes last no longer than the nodes expect. */
  void exactSessions() {
    exactSessions = true;
  }

  /** Sets the path policy of future nodes. */
  void paths(PathPolicy other) {
    paths = other;
  }

  void stopServers() {
    servers.close();
  }

  /** Restarts the servers at the same address, with all their data. */
  void startServers() throws Exception {
    servers = EmbeddedZooKeeper.start(options());
  }

  private EmbeddedZooKeeper.Options options() {
    return EmbeddedZooKeeper.Options.in(directory.resolve("servers"))
        .withPort(port)
        .withTick(Duration.ofSeconds(1));
  }

  /** Makes the servers expire a node's session. */
  void expire(Node node) {
    ZooKeeperTestSessions.expire(node.session, servers.connectString());
  }

  /** Starts a cluster node and assembles the array on it. */
  Node node(int number) throws IOException {
    Node node = member(number);
    node.assemble();
    return node;
  }

  /** Starts a cluster node without assembling the array. */
  Node member(int number) throws IOException {
    var node = new Node(number);
    nodes.add(node);
    return node;
  }

  /** Returns the data at an array offset, which must be identical on all members. */
  byte[] onMembers(long offset, int length) throws IOException {
    byte[] first = onMember(0, offset, length);
    for (int i = 1; i < files.size(); i++) {
      assertThat(onMember(i, offset, length)).as("member %d at %d", i, offset).isEqualTo(first);
    }
    return first;
  }

  /** Returns one member's data at an array offset. */
  byte[] onMember(int number, long offset, int length) throws IOException {
    return onDisk(files.get(number), offset, length);
  }

  /** Returns the data at an array offset on a disk that was added later. */
  static byte[] onDisk(Path disk, long offset, int length) throws IOException {
    return raw(disk, dataOffset(disk) + offset, length);
  }

  /** Writes to one member directly, bypassing the array. */
  void corrupt(int number, long offset, byte[] data) throws IOException {
    try (var file = new RandomAccessFile(files.get(number).toFile(), "rw")) {
      file.seek(dataOffset(number) + offset);
      file.write(data);
    }
  }

  /** Returns the byte offset of the array's data on a member. */
  long dataOffset(int number) throws IOException {
    return dataOffset(files.get(number));
  }

  private static long dataOffset(Path disk) throws IOException {
    return superblock(disk).getLong(128) * 512;
  }

  /** Returns the superblock's resync_offset, in sectors. */
  long resyncOffset(int number) throws IOException {
    return superblock(files.get(number)).getLong(208);
  }

  /** Returns the superblock's event count. */
  long events(int number) throws IOException {
    return superblock(files.get(number)).getLong(200);
  }

  private static ByteBuffer superblock(Path disk) throws IOException {
    return ByteBuffer.wrap(raw(disk, 4096, 256)).order(ByteOrder.LITTLE_ENDIAN);
  }

  /** Returns raw bytes of a member, including its metadata. */
  byte[] raw(int number, long offset, int length) throws IOException {
    return raw(files.get(number), offset, length);
  }

  /** Returns raw bytes of a disk. */
  static byte[] raw(Path disk, long offset, int length) throws IOException {
    try (var file = new RandomAccessFile(disk.toFile(), "r")) {
      byte[] data = new byte[length];
      file.seek(offset);
      file.readFully(data);
      return data;
    }
  }

  static byte[] bytes(int fill, int length) {
    byte[] data = new byte[length];
    Arrays.fill(data, (byte) fill);
    return data;
  }

  /** One incarnation of a cluster node. */
  final class Node {
    private final ClusterNode node;
    private volatile ZooKeeperStore session;
    private final List<MemberFile> members = new ArrayList<>();
    private final List<String> halts = new CopyOnWriteArrayList<>();
    private final List<PeerAddedDiskFinder.Announcement> announced = new CopyOnWriteArrayList<>();
    private volatile boolean findsDisks = true;
    private Optional<ClusterArray> array = Optional.empty();
    private volatile Predicate<List<StoreOp>> delayed = _ -> false;
    private final CompletableFuture<Void> delay = new CompletableFuture<>();
    private volatile Predicate<String> missed = _ -> false;
    private MemberFile.Hook firstHook = (_, _) -> {};
    private MemberFile.Hook firstReadHook = (_, _) -> {};

    private Node(int number) throws IOException {
      node =
          ClusterNode.join(
              new ClusterNode.NodeContext(
                  "c",
                  "node" + number,
                  lateWrites.computeIfAbsent(number, _ -> new LateWriteRegistry())),
              MemberSettings.of(number).with(heartbeat),
              loop -> timeout -> connect(timeout, loop),
              ClusterNode.FailurePolicy.NONE,
              paths,
              StallTolerantClock.env(),
              new ClusterNode.Listener() {
                @Override
                public void halted(String reason) {
                  halts.add(reason);
                }
              });
    }

    private CompletableFuture<Store> connect(Duration timeout, Loop loop) {
      var options = ZooKeeperOptions.of(servers.connectString(), "/cluster");
      if (exactSessions) {
        return ZooKeeperStore.connect(options.withSessionTimeout(timeout), loop)
            .thenApply(store -> session = store);
      }
      return LongSession.connect(options, timeout, loop)
          .thenApply(store -> {
            session = store.session();
            return new ForwardingStore(store) {
              @Override
              public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
                return delayed.test(ops)
                    ? delay.thenComposeAsync(_ -> super.commit(ops), loop)
                    : super.commit(ops);
              }

              @Override
              public CompletableFuture<StoreWatch> watch(
                  String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
                return super.watch(
                    path,
                    depth,
                    change -> {
                      if (!missed.test(change.path())) {
                        onChange.accept(change);
                      }
                    });
              }
            };
          });
    }

    /** Delays the matching commits until the returned future is completed. */
    CompletableFuture<Void> delay(Predicate<List<StoreOp>> commits) {
      delayed = commits;
      return delay;
    }

    /** Stops notifying this node of changes to the matching entries. */
    void dropNotifications(Predicate<String> paths) {
      missed = paths;
    }

    /** Installs a hook on writes to the members, from the start of the next assembly. */
    void hookMembers(MemberFile.Hook hook) {
      firstHook = hook;
    }

    /** Installs a hook on reads from the members, including those of the next assembly. */
    void hookReads(MemberFile.Hook hook) {
      firstReadHook = hook;
      members.forEach(member -> member.readHook(hook));
    }

    void assemble() throws IOException {
      assemble(ArrayOptions.DEFAULT);
    }

    void assemble(ArrayOptions options) throws IOException {
      assemble(options, files);
    }

    void assemble(ArrayOptions options, List<Path> disks) throws IOException {
      members.clear();
      for (Path file : disks) {
        var member = open(file);
        member.hook(firstHook);
        member.readHook(firstReadHook);
        members.add(member);
      }
      array = Optional.of(node.assemble("shared", members, options, coherence, this::find));
    }

    private PeerAddedDiskFinder.Result find(PeerAddedDiskFinder.Announcement announcement)
        throws IOException {
      announced.add(announcement);
      if (!findsDisks) {
        return new PeerAddedDiskFinder.NotFound();
      }
      return new PeerAddedDiskFinder.Found(open(Path.of(announcement.disk())));
    }

    /** Sets whether this node finds the disks that other nodes add. */
    void setFindsDisks(boolean next) {
      findsDisks = next;
    }

    List<PeerAddedDiskFinder.Announcement> announced() {
      return announced;
    }

    /** Opens a file for shared access. */
    MemberFile open(Path file) throws IOException {
      return new MemberFile(FileDevice.open(file, new DeviceAccess.SharedBy("c/shared")));
    }

    ClusterNode node() {
      return node;
    }

    ClusterArray array() {
      return array.orElseThrow();
    }

    MemberFile member(int index) {
      return members.get(index);
    }

    List<String> halts() {
      return halts;
    }

    ArrayStatus status() {
      return array().array().status();
    }

    /** Returns the states of the members, by number. */
    List<String> states() {
      return status().members().stream().map(member -> member.state().word()).toList();
    }

    void write(long offset, int fill, int length) throws IOException {
      array().device().write(offset, ByteBuffer.wrap(bytes(fill, length)), WriteOption.NONE);
    }

    /** Fills the range with copies of the value. */
    void write(long offset, long value, int length) throws IOException {
      ByteBuffer data = ByteBuffer.allocate(length);
      while (data.hasRemaining()) {
        data.putLong(value);
      }
      array().device().write(offset, data.flip(), WriteOption.NONE);
    }

    /** Starts writing 4 KiB. */
    CompletableFuture<Void> writing(long offset, int fill) {
      return CompletableFuture.runAsync(() -> {
        try {
          write(offset, fill, 4096);
        } catch (IOException e) {
          throw new UncheckedIOException(e);
        }
      });
    }

    /** Starts writing 4 KiB. The future reports whether the write succeeded. */
    CompletableFuture<Boolean> tryWriting(long offset, int fill) {
      return CompletableFuture.supplyAsync(() -> {
        try {
          write(offset, fill, 4096);
          return true;
        } catch (IOException e) {
          return false;
        }
      });
    }

    byte[] read(long offset, int length) throws IOException {
      byte[] data = new byte[length];
      ByteBuffer into = ByteBuffer.allocateDirect(length);
      array().device().read(offset, into);
      into.flip().get(data);
      return data;
    }

    List<SlotState> slots() {
      return array().lockspace().view().slots();
    }

    /** Waits until the slot's last node is gone and its bits are taken over. */
    void awaitFree(int slot) {
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> assertThat(slots().get(slot)).isEqualTo(new SlotState.Free()));
    }

    /** Waits until exactly these incarnations have slots. */
    void awaitMembers(Node... nodes) {
      Set<Long> expected =
          Arrays.stream(nodes)
              .map(other -> other.node.membership().standing().incarnation())
              .collect(Collectors.toSet());
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() ->
              assertThat(
                      slots().stream()
                          .filter(SlotState.Member.class::isInstance)
                          .map(slot -> ((SlotState.Member) slot).incarnation())
                          .collect(Collectors.toSet()))
                  .isEqualTo(expected));
    }

    /** Waits until no slot waits for a takeover and everything is copied. */
    void awaitRecovered() {
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> {
            assertThat(slots()).noneMatch(SlotState.NeedsTakeover.class::isInstance);
            assertThat(array().sync().isIdle()).isTrue();
          });
    }

    /** Terminates the node without notifying the other nodes. */
    void die() {
      nodes.remove(this);
      node.close();
    }

    void leave() throws IOException {
      nodes.remove(this);
      node.leave();
    }
  }

  @Override
  public void close() throws IOException {
    try {
      nodes.forEach(node -> node.node.close());
    } finally {
      servers.close();
      for (Path file : files) {
        Files.deleteIfExists(file);
      }
    }
  }
}
