package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Test;

class EnsembleConfigurationTest {
  private static final String CONFIGURATION =
      """
      server.1=10.0.0.1:2888:3888:participant;0.0.0.0:2181
      server.2=zk2:2888:3888:participant;10.1.0.2:2182
      server.3=[fd00::3]:2888:3888:observer;[0:0:0:0:0:0:0:0]:2181
      server.4=10.0.0.4:2888:3888|10.1.0.4:2888:3888:participant;2181
      server.5=0.0.0.0:2888:3888:participant;0.0.0.0:2181
      server.6=127.0.0.1:2888:3888:participant;2181
      server.7=10.0.0.7:2888:3888:participant
      version=10000000a\
      """;

  @Test
  void addressesThatClientsCannotUseAreOmitted() {
    var configuration = EnsembleConfiguration.parse(CONFIGURATION, Optional.empty(), false);

    assertThat(configuration.version()).isEqualTo(0x10000000aL);
    assertThat(configuration.members())
        .containsExactly("10.0.0.1:2181", "10.1.0.2:2182", "[fd00::3]:2181", "10.0.0.4:2181");
  }

  @Test
  void localServersAreIncludedIfTheOthersAreAlsoLocal() {
    assertThat(EnsembleConfiguration.parse(CONFIGURATION, Optional.empty(), true).members())
        .contains("127.0.0.1:2181")
        .doesNotContain("0.0.0.0:2181");
  }

  @Test
  void theTlsPortIsNotTheAdvertisedPort() {
    assertThat(EnsembleConfiguration.parse(CONFIGURATION, Optional.of("2281"), false).members())
        .contains("10.0.0.1:2281", "10.1.0.2:2281", "10.0.0.7:2281");
  }

  @Test
  void serversMayAnnounceTheirTlsAddresses() {
    String text =
        """
        server.1=zk1:2888:3888:participant;0.0.0.0:2181;0.0.0.0:2282
        server.2=zk2:2888:3888:participant;;10.1.0.2:2283
        server.3=zk3:2888:3888:participant;2181
        """;

    assertThat(EnsembleConfiguration.parse(text, Optional.of("2281"), false).members())
        .containsExactly("zk1:2282", "10.1.0.2:2283", "zk3:2281");
    assertThat(EnsembleConfiguration.parse(text, Optional.empty(), false).members())
        .containsExactly("zk1:2181", "zk3:2181");
  }

  @Test
  void anInvalidConfigurationYieldsNoServers() {
    var configuration =
        EnsembleConfiguration.parse("server.x=;;\nversion=", Optional.empty(), true);
    assertThat(configuration).isEqualTo(new EnsembleConfiguration(0, Set.of()));
  }
}
