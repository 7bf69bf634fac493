package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/** Tests a node whose records of volumes are unfinished, lost, restored or unreachable. */
class VolumeRecoveryTest {
  @TempDir Path directory;
  private VolumeHosts hosts;
  private Host host;
  private Path record;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.standalone(directory);
    host = hosts.start("h", "a", "b");
    record = host.state().resolve("node.arrays/db.json");
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  private UUID create(String name, String... pools) {
    Object[] arguments =
        Stream.concat(Stream.of("create", name, "--size=2M", "--json"), Stream.of(pools)).toArray();
    return MdUuid.parse(host.run(0, arguments).json().get("uuid").asString());
  }

  @Test
  void aCreateThatWasInterruptedBeforeItsLastStepStartsWithoutACommand() throws Exception {
    create("db", "a", "b");
    host.write("db", 7);
    host.stop();
    String creating = Files.readString(record).replaceFirst("(?i)\"ready\"", "\"CREATING\"");
    assertThat(creating).isNotEqualTo(Files.readString(record));
    Files.writeString(record, creating);

    host.start();

    eventually(() -> host.assertContents("db", 7));
  }

  @Test
  void rememberDoesNotStartTheOldVolumeOfAReusedName() throws Exception {
    create("db", "a");
    host.write("db", 1);
    String backup = Files.readString(record);
    host.run(0, "stop", "db", "--forget");
    Path old = host.files("a").getFirst();
    Path away = Files.move(old, directory.resolve("away"));
    UUID current = create("db", "b");
    host.write("db", 2);
    host.stop();
    Files.move(away, old);
    Files.writeString(record, backup);
    host.start();
    eventually(() -> assertThat(host.overview().files()).hasSize(1));

    assertThat(host.run(4, "assemble", "db", "--remember").err()).contains(MdUuid.format(current));
    host.run(0, "stop", "db", "--forget");
    host.run(0, "delete", "h:a/" + old.getFileName(), "--force");
    host.run(0, "assemble", "db", "--remember", "--uuid", current);
    host.assertContents("db", 2);
  }

  @Test
  void theOldVolumeOfAReusedNameWaitsForThePoolOfTheNewOne() throws Exception {
    create("db", "a");
    host.write("db", 1);
    String backup = Files.readString(record);
    host.run(0, "stop", "db", "--forget");
    Path old = host.files("a").getFirst();
    Path away = Files.move(old, directory.resolve("away"));
    create("db", "b");
    host.write("db", 2);
    host.stop();
    Files.move(away, old);
    Files.writeString(record, backup);
    Files.move(host.pool("b"), away);
    host.start();

    host.run(1, "assemble", "--volumes");
    host.run(1, "detail", "db");
    host.run(0, "assemble", "db", "--remember");
    host.assertContents("db", 1);
  }

  @Test
  void aTemporaryFileIsLeftAloneWhileItsRecordIsUnreadable() throws Exception {
    create("db", "a");
    host.stop();
    Path member = host.files("a").getFirst();
    MemberFileName name = MemberFileName.tryParse(member.getFileName().toString()).orElseThrow();
    Path listed = Files.move(member, member.resolveSibling(name.asTemporary().toString()));
    var other = new MemberFileName("other", new UUID(1, 2), 1, true);
    Path orphan = Files.copy(listed, member.resolveSibling(other.toString()));
    Files.writeString(record, "unreadable");
    host.start();

    eventually(() -> assertThat(orphan).doesNotExist());
    host.stop();
    assertThat(listed).exists();
  }

  @Test
  void deletingOneUnclaimedFileKeepsWhatTheNodeKnowsAboutTheOthers() throws Exception {
    Path saved = saveCopy(create("db", "a", "b"));
    Path savedOfOther = saveCopy(create("other", "a"));
    host.stop();
    // This is the record for one deleted file, which remains because its pool is missing.
    ObjectNode deleted = (ObjectNode) new JsonMapper().readTree(Files.readString(record));
    ObjectNode file = (ObjectNode) deleted.get("files").get(0).get("file");
    file.put("pool", new UUID(1, 2).toString());
    deleted.put("state", "DELETED").putArray("files");
    deleted.putArray("trash").addObject().put("reason", "DELETED").set("file", file);
    Files.writeString(record, deleted + "\n");
    host.start();
    eventually(() -> assertThat(record).doesNotExist());
    host.run(0, "delete", "other", "--force");

    eventually(() -> assertThat(savedOfOther).doesNotExist());
    assertThat(saved).exists();
  }

  @Test
  @Tag("slow")
  void anUnsharedArrayIsRememberedWithoutZooKeeper() throws Exception {
    try (VolumeHosts cluster = VolumeHosts.cluster(directory.resolve("cluster"))) {
      Host member = cluster.start("n");
      Path disk = Files.write(directory.resolve("disk"), new byte[8 * VolumeHosts.MIB]);
      member.run(0, "create", "plain", disk);
      member.run(0, "assemble", "plain", disk);
      cluster.zookeeper().close();

      var _ = member.node().execute(new NodeRequest.Remember("plain"));

      assertThat(member.state().resolve("node.arrays/plain.json")).exists();
    }
  }

  @Test
  void aStoppedNodeHasFinishedItsBackgroundSteps() throws Exception {
    create("db", "a");
    host.stop();
    Env system = Env.system();
    var submitted = new CountDownLatch(1);
    var delayed = new AtomicInteger();
    Executor slowSteps =
        task -> {
          if (StackWalker.getInstance()
              .walk(frames ->
                  frames.noneMatch(frame -> frame.getClassName().endsWith(".BackgroundSteps")))) {
            system.io().execute(task);
            return;
          }
          delayed.incrementAndGet();
          submitted.countDown();
          var _ =
              system.after(
                  Duration.ofMillis(500),
                  () -> {
                    delayed.decrementAndGet();
                    system.io().execute(task);
                  });
        };
    Files.writeString(
        record, Files.readString(record).replaceFirst("(?i)\"ready\"", "\"CREATING\""));
    host.with(
            new Env(
                system.ticker(), system.wallClock(), system.random(), slowSteps, system.timer()))
        .start();
    assertThat(submitted.await(TestTimeout.AFTER.toSeconds(), TimeUnit.SECONDS)).isTrue();

    host.stop();

    assertThat(delayed).hasValue(0);
  }

  private Path saveCopy(UUID array) throws IOException {
    return Files.createDirectories(host.state().resolve("discarded").resolve(array.toString()));
  }
}
