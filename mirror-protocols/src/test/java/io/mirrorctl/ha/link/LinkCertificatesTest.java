package io.mirrorctl.ha.link;

import static java.nio.file.StandardCopyOption.REPLACE_EXISTING;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests heads whose certificates are not those of the expected node. */
class LinkCertificatesTest {
  @TempDir static Path dir;
  private static Certificates ours;
  private static Certificates strangers;

  @BeforeAll
  static void makeCertificates() throws Exception {
    ours = new Certificates(dir.resolve("ours"), "n1");
    ours.sign("n1", "ec", "DNS:n1");
    ours.sign("n2", "ec", "DNS:n2");
    ours.signExpired("old", "DNS:n2");
    strangers = new Certificates(dir.resolve("strangers"), "n2");
    strangers.sign("n2", "ec", "DNS:n2");
  }

  private static void copy(LinkConfig from, LinkConfig to) throws IOException {
    Files.copy(from.certificate(), to.certificate(), REPLACE_EXISTING);
    Files.copy(from.key(), to.key(), REPLACE_EXISTING);
    Files.copy(from.authorities(), to.authorities(), REPLACE_EXISTING);
  }

  /**
   * Configures the second head with files that prevent a connection, and then replaces them with
   * valid files, with which both heads connect.
   *
   * @param why the reason that the first head reports
   * @param whySecond the reason that the second head reports
   */
  private static void checkRefused(LinkConfig bad, String why, String whySecond) throws Exception {
    Path own = Files.createTempDirectory(dir, "second");
    var files =
        new LinkConfig(
            new Endpoint.Tcp("127.0.0.1", 0),
            own.resolve("cert"),
            own.resolve("key"),
            own.resolve("ca"));
    copy(bad, files);
    try (var first = new TestHead(1, ours);
        var second = new TestHead(2, files)) {
      second.setPeer(first);
      first.setPeer(second);

      await().untilAsserted(() -> assertThat(first.lastError()).contains(why));
      await().untilAsserted(() -> assertThat(second.lastError()).contains(whySecond));
      assertThat(first.events).isEmpty();
      assertThat(second.events).isEmpty();

      copy(TestHead.config(ours, "n2"), files);
      assertThat(first.connected()).isNotNull();
      assertThat(second.connected()).isNotNull();
    }
  }

  @Test
  void anExpiredCertificateIsRejected() throws Exception {
    checkRefused(
        TestHead.config(ours, "old"),
        "the peer's certificate is not valid today",
        "the peer does not accept this head's certificate");
  }

  @Tag("slow")
  @Test
  void aCertificateOfAForeignAuthorityIsRejected() throws Exception {
    checkRefused(
        TestHead.config(strangers, "n2"),
        "has signed the peer's certificate",
        "the peer does not accept this head's certificate");
  }

  @Test
  void aHeadThatTrustsAnotherAuthorityRefuses() throws Exception {
    LinkConfig good = TestHead.config(ours, "n2");
    checkRefused(
        new LinkConfig(
            good.address(), good.certificate(), good.key(), strangers.file("ca-cert.pem")),
        "the peer does not accept this head's certificate",
        "has signed the peer's certificate");
  }

  @Test
  void anotherNodesCertificateIsRejected() throws IOException {
    try (var first = new TestHead(1, ours);
        var second = new TestHead(2, ours)) {
      second.setPeer(first);
      first.other = Optional.of(new InterlinkPeer(3, "n3", 12, second.link.address()));

      await()
          .untilAsserted(() ->
              assertThat(first.lastError())
                  .isEqualTo(
                      "the peer's certificate was issued for [n2], but the other head is n3"));
      assertThat(first.events).isEmpty();
      assertThat(second.events).isEmpty();
    }
  }

  @Test
  void aNodeDoesNotStartWithFilesThatItCannotUse() {
    assertThatThrownBy(() -> new TestHead(1, TestHead.config(ours, "n2")))
        .isInstanceOf(IOException.class)
        .hasMessageEndingWith(
            "n2-cert.pem was issued for [n2], not for the node n1; create one with"
                + " subjectAltName=DNS:n1");
    assertThatThrownBy(() -> new TestHead(1, TestHead.config(ours, "missing")))
        .isInstanceOf(IOException.class)
        .hasMessageEndingWith("missing-cert.pem: no such file");
  }
}
