package io.mirrorctl.cli.setup;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.node.host.CertificateAuthority;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.interfaces.ECPrivateKey;
import java.security.spec.ECPrivateKeySpec;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

@Tag("slow")
class SetupFileRefresherTest {
  private static final String IDENTITY = HostConfigFileGenerator.IDENTITY;

  @TempDir Path directory;

  @Test
  void aHostOfAnEarlierReleaseGetsTodaysFilesButKeepsItsEdits() throws Exception {
    var self = new ClusterHost("h1", "192.0.2.1", 1);
    var cluster =
        new ClusterDefinition(
            "lab", 1, false, List.of(self), Optional.empty(), CertificateAuthority.create());
    String identity = self.newIdentity(cluster.authority());
    FakeSystemd current = install("current", cluster, identity);
    FakeSystemd old = install("old", cluster, withoutPublicKey(identity));
    Map<Path, String> before = old.files();

    assertThat(SetupFileRefresher.refresh(old.host, true)).containsExactly(IDENTITY);
    assertThat(old.files()).isEqualTo(before);
    assertThat(SetupFileRefresher.refresh(old.host, false)).containsExactly(IDENTITY);
    assertThat(old.files().values()).containsExactlyElementsOf(current.files().values());
    assertThat(SetupFileRefresher.refresh(old.host, false)).isEmpty();

    FakeSystemd edited = install("edited", cluster, withoutPublicKey(identity));
    edited.host.write(IDENTITY, "the operator's key");
    assertThat(SetupFileRefresher.refresh(edited.host, false)).isEmpty();
    assertThat(edited.host.read(IDENTITY)).hasValue("the operator's key");
  }

  private FakeSystemd install(String name, ClusterDefinition cluster, String identity)
      throws Exception {
    var system = new FakeSystemd(directory.resolve(name));
    new HostConfigInstaller(system.host, Optional.empty(), false, _ -> {})
        .install(
            new HostSetupSettings("h1", Optional.of(cluster), identity, false, List.of()), false);
    return system;
  }

  private static String withoutPublicKey(String identity) throws Exception {
    String text = Splitter.on("-----").splitToList(identity).get(2);
    var keys = KeyFactory.getInstance("EC");
    var key =
        (ECPrivateKey)
            keys.generatePrivate(new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(text)));
    byte[] bare =
        keys.generatePrivate(new ECPrivateKeySpec(key.getS(), key.getParams())).getEncoded();
    return identity.replace(text, "\n" + Base64.getEncoder().encodeToString(bare) + "\n");
  }
}
