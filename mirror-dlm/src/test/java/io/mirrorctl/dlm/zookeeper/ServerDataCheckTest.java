package io.mirrorctl.dlm.zookeeper;

import static io.mirrorctl.dlm.zookeeper.MemberEnsemble.truncate;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Named.named;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.apache.jute.BinaryInputArchive;
import org.apache.jute.BinaryOutputArchive;
import org.apache.zookeeper.server.DataTree;
import org.apache.zookeeper.server.persistence.FileTxnSnapLog;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Checks altered copies of the files of a real server, which has one log for each of two epochs.
 */
class ServerDataCheckTest {
  private static final int LOG_HEADER_BYTES = 16;

  @TempDir static Path servers;
  private static Path original;

  @TempDir Path home;
  private ServerDataDirectory data;

  interface Change {
    void apply(Path data) throws IOException;
  }

  @BeforeAll
  static void runEnsemble() throws Exception {
    try (var ensemble = new MemberEnsemble(servers)) {
      for (String path : List.of("/first", "/second")) {
        ensemble.start(1, 2);
        ensemble.create(1, path);
        ensemble.stop(1, 2);
      }
      original = ensemble.data(1);
    }
    // Either server may have been the leader, which takes snapshots of its own.
    for (Path snapshot : MemberEnsemble.files(original, "snapshot")) {
      if (!snapshot.endsWith("snapshot.0")) {
        Files.delete(snapshot);
      }
    }
    for (Path log : logs(original)) {
      truncate(log, 1 << 16); // The rest is padding.
    }
  }

  @BeforeEach
  void copy() throws IOException {
    data = new ServerDataDirectory(home, home);
    MemberEnsemble.copy(original, data.snapshots());
  }

  private static List<Path> logs(Path data) {
    return MemberEnsemble.files(data, "log");
  }

  /** Returns the offset that follows the first {@code count} transactions, or all of them. */
  private static long endOf(int count, Path log) throws IOException {
    try (var file = new RandomAccessFile(log.toFile(), "r")) {
      long end = LOG_HEADER_BYTES;
      for (int i = 0; i < count; i++) {
        file.seek(end + Long.BYTES);
        int length = file.readInt();
        end += length == 0 ? 0 : Long.BYTES + Integer.BYTES + length + 1;
      }
      return end;
    }
  }

  private static void overwrite(Path file, long offset, long value) throws IOException {
    try (var open = new RandomAccessFile(file.toFile(), "rw")) {
      open.seek(offset);
      open.writeLong(value);
    }
  }

  private static Named<Change> change(String name, Change change) {
    return named(name, change);
  }

  static Stream<Named<Change>> damage() {
    return Stream.of(
        change("log of zeros", data -> truncate(data.resolve("log.ff00000001"), 4096)),
        change("wrong checksum", data -> overwrite(logs(data).getLast(), LOG_HEADER_BYTES, 7)),
        change("empty log", data -> truncate(logs(data).getLast(), 0)),
        change("missing log", data -> Files.delete(logs(data).getLast())),
        change(
            "missing end of an earlier epoch",
            data -> truncate(logs(data).getFirst(), endOf(1, logs(data).getFirst()))),
        change("invalid snapshot", data -> overwrite(data.resolve("snapshot.0"), 20, 7)),
        change("missing snapshot", data -> Files.delete(data.resolve("snapshot.0"))),
        change(
            "invalid snapshot that no log covers",
            data -> truncate(data.resolve("snapshot.1000000ff"), 100)),
        change(
            "nothing but epochs",
            data -> {
              for (Path file : ServerDataDirectory.filesIn(data)) {
                if (!file.toString().endsWith("Epoch")) {
                  Files.delete(file);
                }
              }
            }),
        change("empty epoch", data -> truncate(data.resolve("currentEpoch"), 0)),
        change("old epoch", data -> Files.writeString(data.resolve("currentEpoch"), "1")),
        change("missing epoch", data -> Files.delete(data.resolve("currentEpoch"))),
        change("old accepted epoch", data -> Files.writeString(data.resolve("acceptedEpoch"), "1")),
        change("missing accepted epoch", data -> Files.delete(data.resolve("acceptedEpoch"))));
  }

  @ParameterizedTest
  @MethodSource("damage")
  void damageIsFound(Change change) throws IOException {
    change.apply(data.snapshots());
    assertThat(ServerDataCheck.findDamage(data)).isPresent();
  }

  static Stream<Named<Change>> harmless() {
    return Stream.of(
        change("none", _ -> {}),
        change("an earlier release", data -> Files.delete(data.resolve(LogWatermark.FILE))),
        change(
            "lost watermark", data -> Files.write(data.resolve(LogWatermark.FILE), new byte[17])),
        change("log that was just created", data -> truncate(data.resolve("log.ff00000001"), 0)),
        change(
            "partial last transaction",
            data -> overwrite(logs(data).getLast(), endOf(99, logs(data).getLast()) + 4, 50)),
        change(
            "partial snapshot that the logs cover",
            data ->
                truncate(
                    data.resolve(
                        logs(data).getLast().getFileName().toString().replace("log", "snapshot")),
                    100)),
        change(
            "interrupted update of the epoch",
            data -> {
              Files.move(data.resolve("currentEpoch"), data.resolve("currentEpoch.tmp"));
              Files.writeString(data.resolve("currentEpoch"), "1");
            }));
  }

  @ParameterizedTest
  @MethodSource("harmless")
  void theTracesOfAnOrdinaryCrashAreNotDamage(Change change) throws IOException {
    change.apply(data.snapshots());
    assertThat(ServerDataCheck.findDamage(data)).isEmpty();
  }

  @Test
  void aDeliberateTruncationIsNotDamage() throws IOException {
    var database =
        new WatermarkedDatabase(
            new FileTxnSnapLog(home.toFile(), home.toFile()), new LogWatermark(data), _ -> {});
    String name = logs(data.snapshots()).getLast().getFileName().toString();
    assertThat(database.truncateLog(Long.parseLong(name.replace("log.", ""), 16))).isTrue();
    database.close();
    assertThat(ServerDataCheck.findDamage(data)).isEmpty();
  }

  /** A leader keeps applying transactions while it sends a snapshot to a follower. */
  @Test
  void aSnapshotThatReachesIntoTheNextEpochIsNotDamage() throws IOException {
    var files = new FileTxnSnapLog(home.toFile(), home.toFile());
    var leader = new DataTree();
    var sessions = new ConcurrentHashMap<Long, Integer>();
    List<Long> zxids = new ArrayList<>();
    files.restore(leader, sessions, (header, _, _) -> zxids.add(header.getZxid()));
    var sent = new ByteArrayOutputStream();
    leader.serialize(BinaryOutputArchive.getArchive(sent), "tree");

    var follower = new DataTree();
    follower.deserialize(
        BinaryInputArchive.getArchive(new ByteArrayInputStream(sent.toByteArray())), "tree");
    follower.lastProcessedZxid =
        zxids.stream()
            .filter(zxid -> zxid >> 32 == zxids.getFirst() >> 32)
            .max(Long::compare)
            .orElseThrow();
    files.save(follower, sessions, false);
    files.close();

    assertThat(ServerDataCheck.findDamage(data)).isEmpty();
  }

  @Test
  void aWrongLogDirectoryIsNotDamage() throws IOException {
    var misconfigured = new ServerDataDirectory(home, home.resolve("logs"));
    misconfigured.prepare();
    assertThatThrownBy(() -> ServerDataCheck.findDamage(misconfigured))
        .isInstanceOf(FileTxnSnapLog.DatadirException.class);
  }

  @Test
  void aCrashBetweenTheRenamesLeavesAServerThatDoesNotVote() throws IOException {
    Path _ = data.setAside();
    Files.move(data.snapshots(), home.resolve("version-2.new"));
    data.prepare();
    assertThat(data.isCopying()).isTrue();
  }

  @Test
  void aSeparateLogDirectoryIsSetAsideTooAndNothingIsOverwritten() throws IOException {
    var split = new ServerDataDirectory(home, home.resolve("logs"));
    split.prepare();
    Files.writeString(split.logs().resolve("log.1"), "first");
    Path first = split.setAside();
    Files.writeString(split.logs().resolve("log.1"), "second");
    assertThat(split.setAside()).isNotEqualTo(first);

    assertThat(first.resolve("snapshot.0")).hasSameBinaryContentAs(original.resolve("snapshot.0"));
    assertThat(home.resolve("logs/version-2.damaged-1/log.1")).hasContent("first");
    assertThat(home.resolve("logs/version-2.damaged-2/log.1")).hasContent("second");
    assertThat(ServerDataCheck.findDamage(split)).isEmpty();
    assertThat(split.isCopying()).isTrue();
  }
}
