package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.awaitExport;
import static io.mirrorctl.it.StoredData.BLOCK;
import static io.mirrorctl.it.StoredData.BLOCKS;
import static io.mirrorctl.it.StoredData.ORIGIN;
import static io.mirrorctl.it.StoredData.REWRITTEN;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import com.google.common.io.Closer;
import com.google.common.io.MoreFiles;
import io.mirrorctl.cli.setup.SetupInDirectory;
import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.net.Endpoint;
import java.io.File;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.stream.Stream;
import org.apache.zookeeper.ZooKeeper;

/**
 * A program that makes a release store the data that {@link StoredDataIT} opens. Run it as root in
 * {@code it-tests}, with the class path of the tests.
 */
final class StoredDataFreezer {
  private static final Path PARTS = Path.of(ORIGIN + "-parts");
  private static final Path LOGS = Path.of(ORIGIN + "-logs");

  private final int release;
  private final ReleasedProgram program;

  /** The release's classes. Its commands run in this process, and its servers in their own. */
  private final ClassLoader classes;

  private final Endpoint portal = new Endpoint.Tcp("127.0.0.1", FreePorts.next());
  private Closer running = Closer.create();

  private StoredDataFreezer(int release, String commit) throws IOException {
    this.release = release;
    program = ReleasedProgram.of(commit);
    List<URL> urls = new ArrayList<>();
    for (String entry : Splitter.on(File.pathSeparator).split(program.classPath())) {
      urls.add(Path.of(entry).toUri().toURL());
    }
    classes = new URLClassLoader(urls.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
  }

  /** Takes the minor version and the commit of a release. */
  public static void main(String[] arguments) throws Exception {
    // The threads of a failed step must not keep the program alive.
    Thread.currentThread()
        .setUncaughtExceptionHandler((thread, e) -> {
          thread.getThreadGroup().uncaughtException(thread, e);
          System.exit(1);
        });
    new StoredDataFreezer(Integer.parseInt(arguments[0]), arguments[1]).freeze();
    System.exit(0);
  }

  private interface Step {
    void run() throws Exception;
  }

  private void freeze() throws Exception {
    Thread.currentThread().setContextClassLoader(classes); // ZooKeeper loads classes by name.
    Files.createDirectory(PARTS);
    Files.createDirectory(LOGS);
    since(2, this::standalone);
    since(2, this::cluster);
    since(4, this::setup);
    since(5, this::volumes);
    if (release == 5) {
      since(5, this::largeVolume);
    }
    List<Object> tar = new ArrayList<>(List.of("tar", "-cSJf", StoredData.archive(release)));
    tar.addAll(List.of("--sort=name", "--numeric-owner", "-C", PARTS));
    try (Stream<Path> parts = Files.list(PARTS)) {
      parts.map(Path::getFileName).sorted().forEach(tar::add);
    }
    Tool.of(tar).run();
    MoreFiles.deleteRecursively(PARTS);
    MoreFiles.deleteRecursively(LOGS);
  }

  /** Runs a step in an empty directory, unless the release is too old for it. */
  private void since(int first, Step step) throws Exception {
    if (release >= first) {
      Files.createDirectory(ORIGIN);
      running = Closer.create();
      try (var _ = running) {
        step.run();
      }
      MoreFiles.deleteRecursively(ORIGIN);
    }
  }

  private void standalone() throws Exception {
    List<Path> m = create("m", release >= 3 ? List.of("--checksums") : List.of());
    List<Path> lun = create("lun", List.of());
    List<Path> marked = MemberFiles.create(16 << 20, file("marked/a"), file("marked/b"));
    String[] options = {
      "--iscsi=" + portal,
      "--assemble=" + MemberFiles.assemble("m", m),
      "--assemble=" + MemberFiles.assemble("lun", lun),
      "--assemble=" + MemberFiles.assemble("marked", marked)
    };
    NodeProcess node = start("n1", options);
    write(node, "m", "m", 0, BLOCKS);
    write(node, "marked", "marked", 0, 1);
    mapLun(node);
    if (release >= 3) {
      run(node, "wait", "m", "--for=checksums");
    }
    Files.writeString(file("saved.yaml"), run(node, "config"));
    if (release >= 4) {
      Path replacement = disk("elsewhere/c");
      run(node, "replace", "m", m.getLast(), "--with", replacement, "--wait");
      run(node, "wait", "m", "--for=checksums");
      MemberFiles.corrupt(m.getFirst(), (long) StoredData.DAMAGED * BLOCK);
      MemberFiles.corrupt(replacement, (long) StoredData.DAMAGED * BLOCK);
      execute(1, "check", "m", "--mend", "--socket", node.ready().socket());
      rememberDegraded(node, List.of(), List.of());
    }
    if (release >= 5) {
      List<Path> blank = create("blank", List.of());
      run(node, "assemble", "blank", blank.getFirst(), blank.getLast(), "--remember");
    }
    assertThat(node.terminate()).as(node.log()).isZero();
    keep("clean");

    node = start("n1", options);
    write(node, "m", "n1", 0, REWRITTEN);
    node.kill();
    keep("crashed");
  }

  private void cluster() throws Exception {
    AutoCloseable zookeeper = zookeeper();
    String ensemble = (String) call(zookeeper, "connectString");
    List<Path> m =
        create("m", release >= 3 ? List.of("--cluster=c", "--checksums") : List.of("--cluster=c"));
    List<Path> lun = create("lun", List.of("--cluster=c"));
    DiskServerProcess server = serve(m.getLast());
    List<String> options =
        new ArrayList<>(List.of("--cluster=c", "--zookeeper=" + ensemble, "--session-timeout=10s"));
    options.add("--assemble=m=%s,%s".formatted(m.getFirst(), server.url()));
    options.add("--assemble=" + MemberFiles.assemble("lun", lun));
    List<String> first = new ArrayList<>(options);
    first.add("--iscsi=" + portal);
    if (release >= 5) {
      Path pool = xfs();
      Files.writeString(
          file("n1.yaml"),
          "pools: [{name: p, uuid: %s, url: \"nbd+unix:///?socket=%s\"}]\n"
              .formatted(adopt(pool, Optional.of("c")), file("pool.sock")));
      serve(pool, "--name=p", "--nbd=unix:" + file("pool.sock"));
      first.add("--config=" + file("n1.yaml"));
    }
    NodeProcess one = start("n1", first.toArray(String[]::new));
    write(one, "m", "m", 0, BLOCKS);
    mapLun(one);
    if (release >= 3) {
      run(one, "wait", "m", "--for=checksums");
    }
    if (release >= 4) {
      rememberDegraded(one, List.of("--cluster=c"), List.of("--coherent"));
    }
    NodeProcess two = start("n2", options.toArray(String[]::new));
    if (release >= 4) {
      awaitExport(two, "r");
    }
    if (release >= 5) {
      fillVolume(one, "--members=1");
      enroll(one, ClusterNodes.detail(one, "vol").uuid());
    }
    write(one, "m", "n1", 0, REWRITTEN);
    write(two, "m", "n2", 256, REWRITTEN);
    one.pause(); // Neither node may take over from the other.
    two.kill();
    one.kill();
    var client = new ZooKeeper(ensemble, 20_000, _ -> {});
    ClusterNodes.eventually(
        "the sessions expire",
        () -> client.getChildren("/mirrorctl/c/cluster/nodes", false).isEmpty());
    client.close();
    zookeeper.close();
    keep("cluster");
  }

  private void setup() throws Exception {
    setup(
        "h1",
        "--cluster=lab",
        "--hosts=h1=192.0.2.1,h2=192.0.2.2,h3=192.0.2.3",
        "--tls",
        "--disk",
        disk("a"));
    setup("h2", "--join", file("h1/etc/mirrorctl/lab.cluster"));
    keep("setup");
  }

  private void setup(String host, Object... arguments) throws IOException {
    Files.createDirectories(file(host + "/etc"));
    Files.createDirectories(file(host + "/run/systemd/system"));
    String classPath = program.classPath() + File.pathSeparator + "target/test-classes";
    List<Object> command =
        new ArrayList<>(Jvm.java("-cp", classPath, SetupInDirectory.class.getName()));
    command.addAll(List.of(file(host), "setup"));
    command.addAll(List.of(arguments));
    Tool.of(command).run();
  }

  private void volumes() throws Exception {
    Path pools = xfs();
    NodeProcess node = startWithPools(pools);
    fillVolume(node, "n1:a", "n1:b");
    run(node, "export", "vol@first", file("first.img"));
    if (release >= 6) {
      Path backup = Files.createDirectory(file("backup"));
      run(node, "export", "vol@first", backup, "--qcow2");
      run(node, "export", "vol@second", backup, "--qcow2", "--since=first");
    }
    assertThat(node.terminate()).as(node.log()).isZero();
    if (release >= 6) {
      interruptRollback(start("n1", "--config=" + file("n1.yaml")), pools.resolve("a"));
    }
    keep("volumes");
  }

  /** Kills the node as soon as a rollback has marked a member as incomplete. */
  private void interruptRollback(NodeProcess node, Path pool) throws Exception {
    run(node, "create", "back", "--size=8M", "n1:a", "n1:b");
    write(node, "back", "target", 0, BLOCKS);
    run(node, "snapshot", "back@target");
    write(node, "back", "undone", 0, BLOCKS);
    List<String> rollback =
        program.command("rollback", "back@target", "--force", "--socket", node.ready().socket());
    try (var members = Files.newDirectoryStream(pool, "back.*");
        FileChannel member = FileChannel.open(members.iterator().next());
        var command = Background.start(rollback, LOGS.resolve("rollback"))) {
      ByteBuffer features = ByteBuffer.allocate(4).order(ByteOrder.LITTLE_ENDIAN);
      while ((features.getInt(0) & 0x40000000) == 0) {
        assertThat(command.isAlive()).as("the rollback runs").isTrue();
        member.read(features.clear(), 4096 + 8);
      }
      node.kill();
    }
  }

  private void largeVolume() throws Exception {
    NodeProcess node = startWithPools(ORIGIN);
    run(node, "create", "m", "--size=2G", "n1:a", "n1:b");
    ChecksumArrays.write(node, 1 << 30, 'a');
    assertThat(node.terminate()).as(node.log()).isZero();
    keep("large");
  }

  private NodeProcess startWithPools(Path parent) throws Exception {
    var yaml = new StringBuilder("pools:\n");
    for (String name : List.of("a", "b")) {
      Path pool = Files.createDirectory(parent.resolve(name));
      yaml.append(
          "- {name: %s, uuid: %s, path: %s}\n"
              .formatted(name, adopt(pool, Optional.empty()), pool));
    }
    return start("n1", "--config=" + Files.writeString(file("n1.yaml"), yaml));
  }

  private void fillVolume(NodeProcess node, String... placement) throws Exception {
    run(
        node,
        Stream.concat(Stream.of("create", "vol", "--size=8M"), Stream.of(placement)).toArray());
    write(node, "vol", "vol", 0, BLOCKS);
    run(node, "wait", "vol", "--for=checksums");
    run(node, "snapshot", "vol@first");
    write(node, "vol", "second", 0, REWRITTEN);
    run(node, "snapshot", "vol@second");
    write(node, "vol", "last", 256, REWRITTEN);
    run(node, "wait", "vol", "--for=checksums");
    if (release >= 6) {
      run(node, "snapshot", "vol", "--keep=daily=7");
      ClusterNodes.eventually(
          "the scheduled snapshot",
          () ->
              run(node, "snapshot", "--list")
                  .lines()
                  .anyMatch(l -> l.matches(".*@auto-.*ready.*")));
    }
  }

  private static void enroll(NodeProcess node, String uuid) {
    UUID array = MdUuid.parse(uuid);
    List<FailoverRequest> requests = new ArrayList<>();
    for (String host : List.of("h1", "h2")) {
      var enrollment = new FailoverRequest.Enrollment(array, "vol", host, Map.of("--at", "/data"));
      requests.add(new FailoverRequest.Enroll(enrollment));
    }
    requests.add(new FailoverRequest.Pause(array, true));
    NbdUri uri = NbdUri.parse(node.ready().uri(""));
    try (var client = new FailoverClient(uri, NbdClientConfig.DEFAULT, Env.system())) {
      requests.forEach(request -> client.execute(List.of(request)).join());
    }
  }

  /** Fills the array lun, maps it, and reserves it through power failures. */
  private void mapLun(NodeProcess node) throws Exception {
    write(node, "lun", "lun", 0, BLOCKS);
    Path secret = Files.copy(TestChap.secretFile(), file("chap.secret"));
    String target = PlainInitiator.TARGET;
    run(node, "target", "create", target);
    run(node, "target", "map", target, "lun");
    run(node, "target", "allow", target, "any", TestChap.USER_OPTION, "--chap-secret-file", secret);
    try (PlainInitiator owner = PlainInitiator.loginWithRetries(portal)) {
      owner.send(
          "5f 00 00 00000000 0018 00",
          ByteBuffer.allocate(24).putLong(8, 7).put(20, (byte) 1).array());
      owner.send("5f 01 05 00000000 0018 00", ByteBuffer.allocate(24).putLong(0, 7).array());
      Files.writeString(file("lun.identifier"), Long.toHexString(owner.identifier()));
      owner.logOut();
    }
  }

  /** Leaves the remembered array r without its second disk, and claimed by an attachment. */
  private void rememberDegraded(NodeProcess node, List<String> creation, List<String> options)
      throws Exception {
    List<Path> r = create("r", creation);
    List<Object> assemble = new ArrayList<>(List.of("assemble", "r", r.getFirst(), r.getLast()));
    assemble.addAll(options);
    run(node, Stream.concat(assemble.stream(), Stream.of("--remember")).toArray());
    run(node, "stop", "r");
    Files.move(r.getLast(), file("unplugged"));
    run(node, Stream.concat(assemble.stream(), Stream.of("--run")).toArray());
    write(node, "r", "r", 0, BLOCKS);
    StoredData.attach(node, "r", StoredData.HOLDER, false).close();
  }

  private List<Path> create(String name, List<String> options) throws Exception {
    List<Path> disks = List.of(disk(name + "/a"), disk(name + "/b"));
    List<Object> command = new ArrayList<>(List.of("create", name));
    command.addAll(disks);
    command.addAll(List.of("--size=8M", "--bitmap-chunk=256K", "--assume-clean"));
    command.addAll(options);
    execute(0, command.toArray());
    return disks;
  }

  private static void write(NodeProcess node, String array, String writer, int first, int blocks)
      throws IOException {
    ByteBuffer data = ByteBuffer.allocate(blocks * BLOCK);
    for (int number = first; number < first + blocks; number++) {
      data.put(StoredData.block(writer, number));
    }
    awaitExport(node, array);
    try (BlockDevice device = ClusterNodes.connect(node, array)) {
      device.write((long) first * BLOCK, data.flip(), WriteOption.NONE);
      device.flush();
    }
  }

  private static Path file(String name) throws IOException {
    Path file = ORIGIN.resolve(name);
    Files.createDirectories(file.getParent());
    return file;
  }

  private static Path disk(String name) throws IOException {
    Tool.of("truncate", "-s", "16M", file(name)).run();
    return file(name);
  }

  private Path xfs() throws IOException {
    return running.register(MountedImage.create(ORIGIN, "xfs", 512)).directory();
  }

  /** Saves the files as a part of the archive. */
  private static void keep(String part) throws IOException {
    Path copy = Files.createDirectory(PARTS.resolve(part));
    String script =
        "tar -cS -C $0 --exclude=./image --exclude='*.log' --exclude=.mirrorctl-reserve . | tar -xp -C $1";
    Tool.of("bash", "-o", "pipefail", "-c", script, ORIGIN, copy).run();
  }

  private NodeProcess start(String name, String... options) throws IOException {
    List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + file("state")));
    command.addAll(program.command(StoredData.nodeOptions(ORIGIN, name).toArray()));
    command.addAll(List.of(options));
    NodeProcess node = NodeProcess.ofCommand(LOGS.resolve(name + "-" + System.nanoTime()), command);
    running.register(node::kill);
    return node;
  }

  private DiskServerProcess serve(Path disk, Object... options) {
    DiskServerProcess server = DiskServerProcess.startWith(program.command(), disk, options);
    running.register(server::kill);
    return server;
  }

  private AutoCloseable zookeeper() throws Exception {
    String type = "io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper";
    Object options = call(classes.loadClass(type + "$Options"), "in", file("zk"));
    return (AutoCloseable)
        call(classes.loadClass(type), "start", call(options, "withTick", Duration.ofSeconds(1)));
  }

  /** Makes a directory a pool, as {@code setup} does, and returns its UUID. */
  private Object adopt(Path pool, Optional<String> cluster) throws Exception {
    Object env = call(classes.loadClass(Env.class.getName()), "system");
    Class<?> marker = classes.loadClass("io.mirrorctl.core.pool.PoolMarker");
    return call(call(marker, "adopt", pool, cluster, OptionalDouble.of(1000), env), "uuid");
  }

  private String run(NodeProcess node, Object... arguments) throws Exception {
    Stream<Object> socket = Stream.of("--socket=" + node.ready().socket());
    return execute(0, Stream.concat(Stream.of(arguments), socket).toArray());
  }

  private String execute(int status, Object... arguments) throws Exception {
    Object words = Stream.of(arguments).map(Object::toString).toArray(String[]::new);
    Object command =
        call(classes.loadClass("io.mirrorctl.cli.command.Mirrorctl"), "commandLineFor", words);
    var out = new StringWriter();
    var err = new StringWriter();
    call(command, "setOut", new PrintWriter(out));
    call(command, "setErr", new PrintWriter(err));
    assertThat(call(command, "execute", words))
        .as("%s%n%s%s", List.of(arguments), out, err)
        .isEqualTo(status);
    return out.toString();
  }

  /** Calls a method of one of the release's objects or classes. */
  private static Object call(Object target, String name, Object... arguments) throws Exception {
    Class<?> type = target instanceof Class<?> named ? named : target.getClass();
    Method method =
        Stream.of(type.getMethods())
            .filter(
                one -> one.getName().equals(name) && one.getParameterCount() == arguments.length)
            .findFirst()
            .orElseThrow();
    return method.invoke(target, arguments);
  }
}
