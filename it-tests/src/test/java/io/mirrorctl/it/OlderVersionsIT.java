package io.mirrorctl.it;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.jar.Attributes;
import java.util.jar.JarEntry;
import java.util.jar.JarOutputStream;
import java.util.jar.Manifest;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/**
 * Tests what {@code status} shows during an upgrade from the latest release. Each host is an
 * installation in a directory of its own.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class OlderVersionsIT {
  private static final String RELEASED = "0.6.0+20251201000000.g999999999999";
  private static final String EARLIER = "0.6.0+20260101000000.gaaaaaaaaaaaa";
  private static final String LATER = "0.6.0+20260202000000.gbbbbbbbbbbbb";
  private static final String WITNESS = "127.0.0.2";

  @TempDir Path directory;
  private final List<Integer> ports = Stream.generate(FreePorts::next).limit(6).toList();

  @Test
  void statusShowsTheOlderServicesOfEveryHost() throws Exception {
    String released = ReleasedProgram.of(ReleasedProgram.LATEST).classPath();
    install("h1", released, RELEASED);
    install("witness", released, RELEASED);
    install("h2", Jvm.classPath(), LATER);
    Path a = directory.resolve("a");
    Path b = directory.resolve("b");
    Tool.of("truncate", "-s", "16M", a, b).run();
    try (Background _ = zookeeper("h2", 1, "127.0.0.1");
        Background _ = zookeeper("witness", 2, WITNESS)) {
      Tool.of(command("h1", "create", "m", a, b, "--cluster=c", "--assume-clean")).run();
      try (NodeProcess h1 = node("h1", List.of(a, b));
          NodeProcess h2 = node("h2", List.of(a, b))) {
        // The old node understands the report of the new one.
        await()
            .atMost(TestTimeout.AFTER)
            .until(() -> client(h1).call(new NodeRequest.Problems()).stale().isEmpty());
        awaitOlder(h2, "127.0.0.2 zookeeper " + RELEASED, "h1 node " + RELEASED);
        JsonNode status = healthyStatus("h2", h2);
        assertThat(older(status))
            .containsExactly("127.0.0.2 false zookeeper " + RELEASED, "h1 false node " + RELEASED);
        assertThat(status.get("build").asString()).isEqualTo(LATER);

        await()
            .atMost(TestTimeout.AFTER)
            .untilAsserted(() ->
                assertThat(client(h2).call(new NodeRequest.Traffic()).missing())
                    .extracting(node -> node.node() + " " + node.reason())
                    .containsExactly("h1 unsupported"));
        Tool.Output oldAnswer = run("h1", h1, "ok-to-stop");
        install("h1", Jvm.classPath(), EARLIER);
        assertThat(older(healthyStatus("h1", h1)))
            .containsExactly("h1 true node " + RELEASED, "127.0.0.2 false zookeeper " + RELEASED);
        assertThat(json(run("h1", h1, "detail", "m")).get("members")).hasSize(2);
        assertThat(run("h1", h1, "ok-to-stop").status()).isEqualTo(oldAnswer.status());

        assertThat(h1.terminate()).isZero();
        h1.restart();
        awaitOlder(h2, "127.0.0.2 zookeeper " + RELEASED, "h1 node " + EARLIER);

        install("witness", Jvm.classPath(), LATER);
        Tool query = Tool.of(command("witness", "status", "--socket", directory.resolve("none")));
        // On an overloaded host, the command omits the note rather than wait for it.
        Tool.Output witness =
            await()
                .atMost(TestTimeout.AFTER)
                .until(query::runUnchecked, output -> output.err().contains("mirrorctl upgrade"));
        assertThat(witness.status()).isEqualTo(ExitCode.NO_NODE.code());
      }
    }
  }

  private static NodeClient client(NodeProcess node) {
    return new NodeClient(node.ready().socket());
  }

  private static void awaitOlder(NodeProcess node, String... expected) {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(
                    client(node)
                        .call(new NodeRequest.Versions())
                        .olderServices(BuildIdentity.UNKNOWN))
                .map(one -> "%s %s %s".formatted(one.host(), one.kind(), one.build().orElse(null)))
                .containsExactly(expected));
  }

  private static List<String> older(JsonNode status) {
    return status
        .get("olderServices")
        .valueStream()
        .map(one ->
            Stream.of("host", "local", "service", "build")
                .map(key -> one.get(key).toString().replace("\"", ""))
                .collect(joining(" ")))
        .toList();
  }

  /** Returns the output of {@code status --test} once it succeeds and shows no warning. */
  private JsonNode healthyStatus(String host, NodeProcess node) {
    Tool.Output output =
        await()
            .atMost(TestTimeout.AFTER)
            .until(
                () -> run(host, node, "status", "--test"),
                one -> one.status() == 0 && json(one).get("health").asString().equals("ok"));
    return json(output);
  }

  private static JsonNode json(Tool.Output output) {
    assertThat(output.status()).as("%s", output).isZero();
    return JsonMapper.shared().readTree(output.out());
  }

  private Tool.Output run(String host, NodeProcess node, Object... arguments) {
    List<String> command = command(host, arguments);
    command.addAll(List.of("--json", "--socket=" + node.ready().socket()));
    return Tool.of(command).runUnchecked();
  }

  private NodeProcess node(String host, List<Path> disks) {
    return NodeProcess.ofCommand(
        directory.resolve(host + ".log"),
        command(
            host,
            "node",
            "--name=" + host,
            "--cluster=c",
            "--socket=" + directory.resolve(host + ".sock"),
            "--zookeeper=127.0.0.1:%d,%s:%d".formatted(ports.get(0), WITNESS, ports.get(1)),
            "--assemble=" + MemberFiles.assemble("m", disks)));
  }

  private Background zookeeper(String host, int id, String address) throws IOException {
    Path data = Files.createDirectories(directory.resolve("zookeeper-" + id));
    Files.writeString(data.resolve("myid"), id + "\n");
    String settings =
        """
        tickTime=500
        initLimit=120
        syncLimit=120
        maxSessionTimeout=120000
        dataDir=%s
        clientPortAddress=%s
        clientPort=%d
        server.1=127.0.0.1:%d:%d
        server.2=127.0.0.1:%d:%d
        """
            .formatted(
                data,
                address,
                ports.get(id - 1),
                ports.get(2),
                ports.get(3),
                ports.get(4),
                ports.get(5));
    Path file = Files.writeString(data.resolve("zoo.cfg"), settings);
    return Background.start(command(host, "zookeeper", file), data.resolve("log"));
  }

  private Path jar(String host) {
    return directory.resolve(host).resolve("program/mirror-cli.jar");
  }

  private List<String> command(String host, Object... arguments) {
    var command =
        new ArrayList<>(
            List.of(
                "env",
                "MIRRORCTL_INSECURE=zookeeper",
                "XDG_STATE_HOME=" + directory.resolve(host)));
    command.addAll(Jvm.java("-cp", jar(host).toString(), "io.mirrorctl.cli.Main"));
    Arrays.stream(arguments).map(Object::toString).forEach(command::add);
    return command;
  }

  /** Replaces a host's program as dpkg does. */
  private void install(String host, String classPath, String build) throws IOException {
    var manifest = new Manifest();
    Attributes main = manifest.getMainAttributes();
    main.put(Attributes.Name.MANIFEST_VERSION, "1.0");
    main.put(Attributes.Name.IMPLEMENTATION_VERSION, "0.6.0");
    main.put(
        Attributes.Name.CLASS_PATH,
        Arrays.stream(classPath.split(File.pathSeparator))
            .map(entry -> Path.of(entry).toUri().toString())
            .collect(joining(" ")));
    Path staged = Files.createDirectories(jar(host).getParent()).resolve("new");
    try (var out = new JarOutputStream(Files.newOutputStream(staged), manifest)) {
      out.putNextEntry(new JarEntry("META-INF/mirrorctl-build"));
      out.write((build + "\n").getBytes(UTF_8));
    }
    Files.move(staged, jar(host), ATOMIC_MOVE);
  }
}
