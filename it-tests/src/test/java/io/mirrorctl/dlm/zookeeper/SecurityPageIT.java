package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreOp;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests ZooKeeper over TLS as docs/manual-setup.md describes it, from creating the keys to opening
 * a node's session.
 */
@Tag("slow")
class SecurityPageIT {
  private static final Path PAGE = Path.of("../docs/manual-setup.md");

  @TempDir static Path directory;
  private static String page;

  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();

  /** This host's name and file locations differ from those on the page. */
  @BeforeAll
  static void makeCertificates() throws Exception {

    page =
        Files.readString(PAGE)
            .replace("zk1", "localhost")
            .replaceAll("/etc/(mirrorctl|zookeeper)/", Matcher.quoteReplacement(directory + "/"));
    String command = block("Certificates", "sh").strip().replace("pki", directory.toString());
    String[] arguments = command.substring("mirrorctl ".length()).split(" ", -1);
    assertThat(Mirrorctl.commandLineFor(arguments).execute(arguments)).isZero();
  }

  @AfterEach
  void close() {
    sessions.close();
  }

  /** Returns the first code block of the given kind under a heading. */
  private static String block(String heading, String kind) {
    Matcher block =
        Pattern.compile(
                "\n## %s\n(?:(?!\n## ).)*?\n```%s\n(.*?)```".formatted(heading, kind),
                Pattern.DOTALL)
            .matcher(page);
    assertThat(block.find()).as("%s: %s under \"%s\"", PAGE, kind, heading).isTrue();
    return block.group(1);
  }

  private static String value(String yaml, String key) {
    Matcher line = Pattern.compile("(?m)^%s: (.*)$".formatted(key)).matcher(yaml);
    assertThat(line.find()).as("%s: a line %s", PAGE, key).isTrue();
    return line.group(1);
  }

  /** Debian 12 has a server that accepts TLS 1.2 only. */
  @ParameterizedTest
  @ValueSource(strings = {"TLSv1.2", "TLSv1.3"})
  void aNodeConnectsWithTheFilesThatThePageCreates(String protocol, @TempDir Path data) {
    List<String> settings =
        new ArrayList<>(block("ZooKeeper with TLS", "properties").lines().toList());
    assertThat(settings.removeFirst()).startsWith("secureClientPort=");
    settings.add("ssl.enabledProtocols=" + protocol);
    String node = block("ZooKeeper with TLS", "yaml");
    var tls =
        new ZooKeeperOptions.Tls(
            Path.of(value(node, "zookeeper-tls-ca")),
            Optional.empty(),
            Optional.of(Path.of(value(node, "zookeeper-tls-key"))),
            Optional.empty());

    try (var server = StandaloneServer.secure(data, settings)) {
      String host = value(node, "zookeeper").replaceFirst(":.*", "");
      ZooKeeperStore store =
          sessions.connect(ZooKeeperOptions.of(server.connectString(host), "/page").withTls(tls));

      var entry = new StoreOp.Create("/n", Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL);
      assertThat(store.commit(List.of(entry)).join()).isInstanceOf(CommitResult.Committed.class);
      store.close();
      store.closed().join();
    }
  }
}
