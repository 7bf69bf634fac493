package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.BuildIdentity;
import java.util.Optional;
import org.apache.zookeeper.server.command.AbstractFourLetterCommand;
import org.junit.jupiter.api.Test;

class ServerBuildTest {
  private static final String METRICS = "zk_version\t3.9.5\nzk_server_state\tleader\n";

  @Test
  void theBuildIsTheNameOfAMetric() {
    String build = "0.5.0+20260101000000.gaaaaaaaaaaaa";
    assertThat(ServerBuild.parse(METRICS + "zk_mirrorctl_build_" + build + "\t1\n"))
        .contains(new ServerBuild(Optional.of(new BuildIdentity(build))));
    assertThat(ServerBuild.parse(METRICS)).contains(new ServerBuild(Optional.empty()));
  }

  @Test
  void aServerThatDoesNotServeIsNotMistakenForAnOldOne() {
    assertThat(ServerBuild.parse(AbstractFourLetterCommand.ZK_NOT_SERVING)).isEmpty();
    assertThat(ServerBuild.parse("")).isEmpty();
  }
}
