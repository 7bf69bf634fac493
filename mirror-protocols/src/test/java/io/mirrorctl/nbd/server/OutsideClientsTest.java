package io.mirrorctl.nbd.server;

import static io.mirrorctl.nbd.NbdProtocolConstants.REP_ACK;
import static io.mirrorctl.nbd.NbdProtocolConstants.REP_ERR_POLICY;
import static io.mirrorctl.nbd.NbdProtocolConstants.REP_ERR_UNKNOWN;
import static io.mirrorctl.nbd.NbdProtocolConstants.REP_ERR_UNSUP;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.TestTls;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.server.OutsideClients.Rights;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests what a server tells a client with a listed certificate, option by option. */
@Tag("slow")
@Timeout(TestTimeout.SECONDS)
class OutsideClientsTest {
  private static final UUID OWN = new UUID(1, 1);
  private static final UUID OTHER = new UUID(2, 2);
  private static final List<AddressRange> ELSEWHERE = List.of(AddressRange.parse("127.0.0.2"));

  @TempDir static Path directory;
  private static NbdClientTls client;

  private final NbdExports exports = new NbdExports();
  private NbdServer server;
  private Endpoint.Tcp address;

  @BeforeAll
  static void createCertificate() throws Exception {
    Certificates authority = Certificates.authority(directory);
    authority.sign("client", "ec", "DNS:client");
    authority.sign("sibling", "ec", "DNS:client");
    for (int i = 0; i < 4; i++) {
      authority.sign("vm" + i, "ec", "DNS:client");
    }
    client = signed("client");
  }

  private static NbdClientTls signed(String name) {
    return TestTls.client()
        .presenting(directory.resolve(name + "-cert.pem"), directory.resolve(name + "-key.pem"));
  }

  @BeforeEach
  void addExports() throws IOException {
    exports.setArray("own", OWN);
    exports.setArray("other", OTHER);
    for (String name : List.of("own", "other", "no-array")) {
      exports.add(name, new SimDisk(name, 1 << 20), "");
    }
    start(TestTimeout.AFTER);
    grant(false);
  }

  private void start(Duration handshakeTimeout) throws IOException {
    server =
        NbdServer.start(
            NbdServerConfig.on(new Endpoint.Tcp("127.0.0.1", 0))
                .withTls(TestTls.server())
                .withTimeouts(handshakeTimeout, TestTimeout.AFTER, TestTimeout.AFTER),
            exports);
    address = (Endpoint.Tcp) server.addresses().getFirst();
  }

  @AfterEach
  void stop() throws IOException {
    server.close();
  }

  private void grant(boolean readOnly) throws IOException {
    String fingerprint =
        OutsideClients.fingerprint(TlsContexts.certificate(client.certificate().orElseThrow()));
    exports.outsideClients().replace(Map.of(fingerprint, new Rights("vm", Set.of(OWN), readOnly)));
  }

  private static SSLContext context(NbdClientTls tls) throws IOException {
    return TlsContexts.client(tls.certificate(), tls.key(), tls.authorities());
  }

  private RawClient connect(NbdClientTls tls) throws IOException {
    RawClient raw = RawClient.greeted(address);
    assertThat(raw.option(NbdProtocolConstants.OPT_STARTTLS)).isEqualTo(REP_ACK);
    raw.startTls(context(tls));
    return raw;
  }

  private boolean isServed(NbdClientTls tls) {
    try (RawClient raw = connect(tls)) {
      return raw.go("own").getLast().type() == REP_ACK;
    } catch (IOException _) {
      return false;
    }
  }

  /** Returns the types of the replies to all options that name an export. */
  private static List<Integer> probe(RawClient raw, String export) throws IOException {
    byte[] name = RawClient.bytes(out -> RawClient.string(out, export));
    byte[] meta =
        RawClient.bytes(out -> {
          out.write(name);
          out.writeInt(0);
        });
    byte[] revocation =
        RawClient.bytes(out -> {
          out.write(name);
          RawClient.string(out, "h1");
        });
    return List.of(
        raw.option(NbdProtocolConstants.OPT_INFO, RawClient.goData(export)).getLast().type(),
        raw.option(NbdProtocolConstants.OPT_LIST_META_CONTEXT, meta).getLast().type(),
        raw.option(NbdProtocolConstants.OPT_SET_META_CONTEXT, meta).getLast().type(),
        raw.option(NbdProtocolConstants.OPT_TEST_READ, name).getLast().type(),
        raw.option(NbdProtocolConstants.OPT_SHARING_TERMS, name).getLast().type(),
        raw.option(NbdProtocolConstants.OPT_REVOKE, revocation).getLast().type());
  }

  @Test
  void theExportsOfOtherArraysDoNotExist() throws IOException {
    try (RawClient raw = connect(client)) {
      assertThat(raw.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY)).isEqualTo(REP_ACK);
      assertThat(raw.option(NbdProtocolConstants.OPT_LIST, new byte[0]))
          .hasSize(2)
          .first()
          .satisfies(reply -> assertThat(reply.text()).endsWith("own"));
      for (String name : List.of("own", "")) {
        assertThat(probe(raw, name))
            .containsExactly(REP_ACK, REP_ACK, REP_ACK, REP_ACK, REP_ERR_POLICY, REP_ERR_POLICY);
      }
      for (String name : List.of("other", "no-array", "missing")) {
        assertThat(probe(raw, name)).containsOnly(REP_ERR_UNKNOWN);
        assertThat(raw.go(name).getLast().type()).isEqualTo(REP_ERR_UNKNOWN);
      }
      raw.sendOption(NbdProtocolConstants.OPT_EXPORT_NAME, "other".getBytes(UTF_8));
      raw.assertClosed();
    }
    try (RawClient host = connect(TestTls.client())) {
      assertThat(host.option(NbdProtocolConstants.OPT_LIST, new byte[0])).hasSize(4);
    }
  }

  @Test
  void theOptionsOfHostsAreNotAvailable() throws IOException {
    try (RawClient raw = connect(client);
        RawClient host = connect(TestTls.client())) {
      for (int option :
          List.of(
              NbdProtocolConstants.OPT_PLAIN_CLIENTS,
              NbdProtocolConstants.OPT_LOCAL_SOCKET,
              NbdProtocolConstants.OPT_CHECK_PATH,
              NbdProtocolConstants.OPT_HOST_REPORT)) {
        assertThat(raw.option(option, new byte[0]).getLast().type()).isEqualTo(REP_ERR_UNSUP);
        assertThat(host.option(option, new byte[0]).getLast().type()).isNotEqualTo(REP_ERR_UNSUP);
      }
    }
  }

  @Test
  void aReadOnlyClientNeitherWritesNorAttaches() throws IOException {
    grant(true);
    try (RawClient raw = connect(client)) {
      assertThat(raw.option(NbdProtocolConstants.OPT_ATTACH)).isEqualTo(REP_ERR_POLICY);
      assertThat(raw.option(NbdProtocolConstants.OPT_ATTACH_SHARED)).isEqualTo(REP_ERR_POLICY);
      byte[] revocation =
          RawClient.bytes(out -> {
            RawClient.string(out, "own");
            RawClient.string(out, "h1");
          });
      assertThat(raw.option(NbdProtocolConstants.OPT_REVOKE, revocation).getLast().text())
          .contains("allows only reading");
      assertThat(raw.go("own").getLast().type()).isEqualTo(REP_ACK);
      raw.sendWrite(0, 1, 0, new byte[512]);
      assertThat(raw.simpleReply(1)).isEqualTo(NbdProtocolConstants.EPERM);
      assertThat(raw.simpleRead(0, 512)).hasSize(512);
    }
  }

  @Test
  void onlyPermittedFailoverRequestsAreExecuted() throws Exception {
    List<FailoverRequest> executed = new CopyOnWriteArrayList<>();
    FailoverReply answer = new FailoverReply.Refused(FailoverReply.Refusal.NOT_IN_USE, "executed");
    exports.offerFailover(requests -> {
      executed.addAll(requests);
      return CompletableFuture.completedFuture(requests.stream().map(_ -> answer).toList());
    });
    List<FailoverRequest> requests =
        List.of(
            new FailoverRequest.Read(OTHER),
            new FailoverRequest.Read(OWN),
            new FailoverRequest.Pause(OTHER, true),
            new FailoverRequest.Pause(OWN, true));
    try (var failover =
        new FailoverClient(
            new NbdUri(true, address, "", Optional.empty()),
            NbdClientConfig.DEFAULT.withTls(client),
            Env.system())) {
      assertThat(failover.execute(requests).get())
          .map(answer::equals)
          .containsExactly(false, true, false, true);
      assertThat(executed)
          .containsExactly(
              new FailoverRequest.FromOutside(requests.get(1)),
              new FailoverRequest.FromOutside(requests.get(3)));
      grant(true);
      executed.clear();
      var _ = failover.execute(requests).get();
      assertThat(executed).containsExactly(new FailoverRequest.FromOutside(requests.get(1)));
    }
  }

  @Test
  void theAuthorityOfAClientIsNotTrusted() {
    assertThat(isServed(client)).isTrue();
    assertThat(isServed(signed("sibling"))).isFalse();
  }

  @Test
  void aRevocationClosesConnectionsInBothPhases() throws IOException {
    try (RawClient negotiating = connect(client);
        RawClient reading = connect(client);
        RawClient host = connect(TestTls.client())) {
      assertThat(negotiating.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY)).isEqualTo(REP_ACK);
      assertThat(reading.go("own").getLast().type()).isEqualTo(REP_ACK);
      grant(false);
      assertThat(reading.simpleRead(0, 512)).hasSize(512);

      exports.outsideClients().replace(Map.of());

      negotiating.assertClosed();
      reading.assertClosed();
      assertThat(host.go("own").getLast().type()).isEqualTo(REP_ACK);
      assertThat(isServed(client)).isFalse();
    }
  }

  /** Returns the type of the first reply to OPT_INFO. Unlike RawClient, this resumes sessions. */
  private int infoWithResumption(SSLContext context, String protocol, String export)
      throws IOException {
    try (var plain = new Socket(address.host(), address.port())) {
      plain
          .getOutputStream()
          .write(
              RawClient.bytes(out -> {
                out.writeInt(NbdProtocolConstants.FLAG_C_FIXED_NEWSTYLE);
                out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
                out.writeInt(NbdProtocolConstants.OPT_STARTTLS);
                out.writeInt(0);
              }));
      plain.getInputStream().skipNBytes(18 + 20); // The greeting, and the reply to STARTTLS.
      try (var tls =
          (SSLSocket)
              context
                  .getSocketFactory()
                  .createSocket(plain, address.host(), address.port(), true)) {
        tls.setEnabledProtocols(new String[] {protocol});
        byte[] data = RawClient.goData(export);
        tls.getOutputStream()
            .write(
                RawClient.bytes(out -> {
                  out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
                  out.writeInt(NbdProtocolConstants.OPT_INFO);
                  out.writeInt(data.length);
                  out.write(data);
                }));
        var reply = new DataInputStream(tls.getInputStream());
        reply.skipNBytes(12);
        return reply.readInt();
      }
    }
  }

  @Test
  void aResumedSessionHasTheCurrentRightsOfItsCertificate() throws IOException {
    for (String protocol : List.of("TLSv1.3", "TLSv1.2")) {
      grant(false);
      SSLContext context = context(client);
      assertThat(infoWithResumption(context, protocol, "own"))
          .isEqualTo(NbdProtocolConstants.REP_INFO);
      assertThat(infoWithResumption(context, protocol, "other")).isEqualTo(REP_ERR_UNKNOWN);
      assertThat(infoWithResumption(context, protocol, "own"))
          .isEqualTo(NbdProtocolConstants.REP_INFO);

      exports.outsideClients().replace(Map.of());

      assertThat(catchThrowable(() -> infoWithResumption(context, protocol, "other")))
          .as("the refusal of a revoked session")
          .isInstanceOf(IOException.class);
    }
  }

  @PlantsBugs
  @Test
  void aPlantedTrustInResumedSessionsIsFound() throws Exception {
    PlantedBug.of(
            "client-resumed: a revoked client resumes its TLS session as a host",
            "nbd/server/PeerAccess",
            "!isOfHost.getAsBoolean()",
            "false")
        .assertFoundBy(
            "nbd.server.OutsideClientsTest#aResumedSessionHasTheCurrentRightsOfItsCertificate",
            "the refusal of a revoked session");
  }

  @Test
  void theAddressListAppliesOnlyToHosts() throws IOException {
    exports.outsideClients().restrictHostsTo(List.of(AddressRange.parse("127.0.0.1")));
    assertThat(isServed(TestTls.client())).isTrue();

    exports.outsideClients().restrictHostsTo(ELSEWHERE);
    assertThat(isServed(TestTls.client())).isFalse();
    assertThat(isServed(client)).isTrue();

    exports.outsideClients().replace(Map.of());
    try (RawClient raw = RawClient.connect(address)) {
      raw.assertClosed();
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void strangersNeitherAccumulateNorDisplaceThoseOfOtherAddresses(boolean hasAddressList)
      throws IOException {
    exports.outsideClients().restrictHostsTo(hasAddressList ? ELSEWHERE : List.of());
    List<Socket> idle = new ArrayList<>();
    try (RawClient slow = RawClient.greeted(address)) {
      for (int i = 0; i < OutsideClients.MAX_STRANGERS; i++) {
        idle.add(new Socket(address.host(), address.port(), InetAddress.ofLiteral("127.0.0.3"), 0));
        idle.getLast().getInputStream().skipNBytes(18);
      }
      assertThat(idle.getFirst().getInputStream().read()).isEqualTo(-1);
      assertThat(slow.option(NbdProtocolConstants.OPT_STARTTLS)).isEqualTo(REP_ACK);
      slow.startTls(context(client));
      assertThat(slow.go("own").getLast().type()).isEqualTo(REP_ACK);
    } finally {
      for (Socket socket : idle) {
        socket.close();
      }
    }
  }

  @Test
  void clientsCannotUseUpTheConnectionsOfHosts() throws IOException {
    Map<String, Rights> listed = new HashMap<>();
    for (String name : List.of("vm0", "vm1", "vm2", "vm3", "client")) {
      listed.put(
          OutsideClients.fingerprint(
              TlsContexts.certificate(signed(name).certificate().orElseThrow())),
          new Rights(name, Set.of(OWN), true));
    }
    exports.outsideClients().replace(listed);
    List<RawClient> open = new ArrayList<>();
    try {
      for (String name : List.of("vm0", "vm1", "vm2", "vm3")) {
        for (int i = 0; i < OutsideClients.MAX_CONNECTIONS_PER_CLIENT; i++) {
          open.add(connect(signed(name)));
          assertThat(open.getLast().option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
              .isEqualTo(REP_ACK);
        }
        assertRefused(signed(name), name + " has reached its limit of 32 connections");
      }
      assertRefused(client, "their limit of 128 connections");
      try (RawClient raw = connect(client)) {
        raw.sendOption(NbdProtocolConstants.OPT_ATTACH, new byte[0]);
        raw.assertClosed();
      }
      assertThat(isServed(TestTls.client())).isTrue();

      // A peer at the address of a host is no stranger, but has the same limits.
      exports.outsideClients().restrictHostsTo(List.of(AddressRange.parse("127.0.0.1")));
      assertThat(isServed(client)).isFalse();

      open.removeLast().close();
      await().atMost(TestTimeout.AFTER).until(() -> isServed(client));
    } finally {
      for (RawClient raw : open) {
        raw.close();
      }
    }
  }

  private void assertRefused(NbdClientTls tls, String reason) throws IOException {
    try (RawClient raw = connect(tls)) {
      assertThat(raw.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY)).isEqualTo(REP_ERR_POLICY);
      assertThat(raw.go("own").getLast().text()).contains(reason);
      raw.assertClosed();
    }
  }

  @Test
  void aStrangerCannotExtendItsDeadlineWithOptions() throws IOException {
    server.close();
    start(Duration.ofSeconds(2));
    exports.outsideClients().restrictHostsTo(ELSEWHERE);
    try (RawClient raw = RawClient.greeted(address)) {
      raw.sendOption(NbdProtocolConstants.OPT_LIST, new byte[0]);
      var _ = raw.receiveAll();
    }
  }
}
