package io.mirrorctl.dlm.zookeeper;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import java.io.File;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryUntilElapsed;
import org.apache.zookeeper.server.persistence.Util;

/** Three {@link EnsembleMember}s in this process, with the IDs 1 to 3. */
final class MemberEnsemble implements AutoCloseable {
  private final Path directory;
  private final List<Integer> ports = Stream.generate(FreePorts::next).limit(9).toList();
  private final Map<Integer, EnsembleMember> running = new HashMap<>();
  private final String settings;

  /** Creates the ensemble without starting it. The settings are added to each {@code zoo.cfg}. */
  MemberEnsemble(Path directory, String... settings) {
    this.directory = directory;
    this.settings = String.join("\n", settings);
  }

  /** Writes the configuration of a server, and returns the file. */
  Path configure(int id) throws IOException {
    Path home = Files.createDirectories(home(id));
    Files.writeString(home.resolve("myid"), id + "\n");
    var text =
        new StringBuilder("tickTime=500\ninitLimit=20\nsyncLimit=60\nmaxSessionTimeout=60000\n");
    text.append(
        "dataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%d\n".formatted(home, clientPort(id)));
    for (int server = 1; server <= 3; server++) {
      text.append(
          "server.%d=127.0.0.1:%d:%d\n"
              .formatted(server, quorumPort(server), ports.get(server + 5)));
    }
    return Files.writeString(directory.resolve(id + ".cfg"), text + settings);
  }

  void start(int... ids) throws IOException {
    for (int id : ids) {
      running.put(id, EnsembleMember.start(configure(id)));
    }
  }

  void stop(int... ids) {
    for (int id : ids) {
      member(id).close();
    }
    for (int id : ids) {
      running.remove(id).stopped().exceptionally(_ -> null).join();
    }
  }

  EnsembleMember member(int id) {
    return running.get(id);
  }

  Path home(int id) {
    return directory.resolve("server-" + id);
  }

  Path data(int id) {
    return home(id).resolve("version-2");
  }

  int clientPort(int id) {
    return ports.get(id - 1);
  }

  int quorumPort(int id) {
    return ports.get(id + 2);
  }

  String address(int id) {
    return "127.0.0.1:" + clientPort(id);
  }

  ZooKeeperOptions options() {
    return ZooKeeperOptions.of(String.join(",", address(1), address(2), address(3)), "/test");
  }

  ServerStatus status(int id) throws IOException {
    return EnsembleProbe.statuses(ZooKeeperOptions.of(address(id), "/test")).get(address(id));
  }

  void awaitServing() {
    await().until(() -> running.values().stream().allMatch(EnsembleMember::isServing));
  }

  /** Makes the server's next test write block as on a hung disk, and returns the named pipe. */
  Path hangDisk(int id) throws IOException, InterruptedException {
    Path pipe = home(id).resolve("pipe");
    if (new ProcessBuilder("mkfifo", pipe.toString()).start().waitFor() != 0) {
      throw new IOException("mkfifo has failed");
    }
    Path link = Files.createLink(home(id).resolve("link"), pipe);
    Files.move(link, data(id).resolve(ServerDataDirectory.PROBE), StandardCopyOption.ATOMIC_MOVE);
    return pipe;
  }

  /** Ends the fault of {@link #hangDisk}. */
  void releaseDisk(int id, Path pipe) throws IOException {
    try (var _ = new RandomAccessFile(pipe.toFile(), "rw")) {
      Files.delete(data(id).resolve(ServerDataDirectory.PROBE));
    }
  }

  void create(int id, String path) throws Exception {
    try (CuratorFramework client = client(id)) {
      client.create().idempotent().forPath(path);
    }
  }

  List<String> children(int id) throws Exception {
    try (CuratorFramework client = client(id)) {
      return client.getChildren().forPath("/");
    }
  }

  private CuratorFramework client(int id) {
    CuratorFramework client =
        CuratorFrameworkFactory.builder()
            .connectString(address(id))
            .ensembleTracker(false)
            .retryPolicy(new RetryUntilElapsed((int) TestTimeout.AFTER.toMillis(), 100))
            .build();
    await().until(member(id)::isServing);
    client.start();
    return client;
  }

  /** Copies the files of one directory into another, which is emptied first. */
  static void copy(Path from, Path to) throws IOException {
    for (Path file : ServerDataDirectory.filesIn(Files.createDirectories(to))) {
      Files.delete(file);
    }
    for (Path file : ServerDataDirectory.filesIn(from)) {
      Files.copy(file, to.resolve(file.getFileName()));
    }
  }

  /** Returns the files whose names begin with the prefix, from the oldest to the newest. */
  static List<Path> files(Path data, String prefix) {
    return Util.sortDataDir(data.toFile().listFiles(), prefix, true).stream()
        .filter(file -> file.getName().startsWith(prefix + "."))
        .map(File::toPath)
        .toList();
  }

  static void truncate(Path file, long length) throws IOException {
    try (var open = new RandomAccessFile(file.toFile(), "rw")) {
      open.setLength(length);
    }
  }

  @Override
  public void close() {
    stop(running.keySet().stream().mapToInt(Integer::intValue).toArray());
  }
}
