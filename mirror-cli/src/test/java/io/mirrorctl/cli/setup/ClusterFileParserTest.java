package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.UTF_16;
import static java.nio.charset.StandardCharsets.UTF_16LE;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import com.google.common.base.Splitter;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ClusterFileParserTest {
  private static ClusterDefinition cluster;
  private static String text;

  @BeforeAll
  static void createCluster() throws IOException {
    cluster =
        new ClusterDefinition(
            "lab",
            1,
            true,
            List.of(new ClusterHost("h1", "192.0.2.1", 1), new ClusterHost("h2", "2001:db8::2", 2)),
            Optional.empty(),
            CertificateAuthority.create());
    text = VersionedJsonCodec.encode(cluster);
  }

  private static ClusterDefinition parse(String content) throws IOException {
    return ClusterFileParser.parse(content.getBytes(UTF_8));
  }

  @Test
  void linesMayBeBrokenBetweenValues() throws IOException {
    assertThat(parse(text.replace(",", ", \r\n  "))).isEqualTo(cluster);
  }

  @Test
  void aWrappedOrTruncatedKeyIsReportedWithItsLine() {
    int middle = text.indexOf(cluster.authority().keyStore()) + 100;
    String start = "# lab\n" + text.substring(0, middle);

    assertThatIOException()
        .isThrownBy(() -> parse(start + "\n" + text.substring(middle)))
        .withMessage("line 2 is neither valid JSON nor a comment, or has been wrapped")
        .withNoCause();
    assertThatIOException()
        .isThrownBy(() -> parse(start))
        .withMessage("the file ends too early, in line 2")
        .withNoCause();
  }

  @Test
  void commentsAreIgnored() throws IOException {
    String commented =
        "# The \"lab cluster\n// from h1\n"
            + text.replace("\"tls\"", "# secure\n\"tls\"")
            + "# end";

    assertThat(parse(commented)).isEqualTo(cluster);
  }

  @Test
  void utf16IsAccepted(@TempDir Path directory) throws IOException {
    Path file = directory.resolve("lab.cluster");

    assertThat(ClusterDefinition.read(Files.writeString(file, text, UTF_16))).isEqualTo(cluster);
    assertThat(ClusterDefinition.read(Files.writeString(file, "\uFEFF" + text, UTF_16LE)))
        .isEqualTo(cluster);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          "tls":true,        | ''                     | tls
          "tls":true         | "tls":null             | tls
          "tls":true         | "tls":"maybe"          | tls
          "tls":true         | "tls":true,"color":1   | color
          ,"serverId":2      | ''                     | serverId
          192.0.2.1          | 192.0.2                | h1=192.0.2
          "keyStore":"       | "keyStore":"!          | authority
          "hosts"            | ~~oops "hosts"         | line 3
          """)
  void anErrorNamesTheKeyOrTheLine(String before, String after, String named) {
    assertThat(text).contains(before);
    String damaged = text.replace(before, after.replace('~', '\n'));

    assertThatIOException().isThrownBy(() -> parse(damaged)).withMessageContaining(named);
  }

  @Test
  void randomDamageCausesOnlyErrorsThatDoNotQuoteTheKey() {
    String key = cluster.authority().keyStore();
    String noise = "\"\\{}[],:#/\n 0a";
    for (long seed : Seeds.of(3000).toArray()) {
      var random = new Random(seed);
      var damaged = new StringBuilder(text);
      int at = random.nextInt(random.nextBoolean() ? text.indexOf(key) : text.length());
      if (random.nextBoolean()) {
        damaged.setCharAt(at, noise.charAt(random.nextInt(noise.length())));
      } else {
        damaged.delete(at, at + 1 + random.nextInt(200));
      }
      try {
        ClusterDefinition _ = parse(damaged.toString());
      } catch (IOException e) {
        for (String part :
            Splitter.fixedLength(12).split(key.substring(0, key.length() / 12 * 12))) {
          assertThat(e.getMessage()).as("seed %d", seed).doesNotContain(part);
        }
      }
    }
  }
}
