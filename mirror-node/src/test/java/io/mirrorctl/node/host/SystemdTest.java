package io.mirrorctl.node.host;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.node.host.ExternalProgramRunner.ExitResult;
import io.mirrorctl.node.host.ExternalProgramRunner.QueryTimeoutException;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

class SystemdTest {
  @Test
  void onlyQueriesTimeOutAndATimeoutIsNoAnswer() throws IOException {
    var systemd =
        new Systemd(
            new HostPrograms() {
              @Override
              public String run(List<String> command) {
                return "";
              }

              @Override
              public String query(List<String> command) throws IOException {
                throw new QueryTimeoutException(command, Duration.ZERO);
              }
            });

    assertThat(systemd.tryRun("stop", "a.service")).isTrue();
    assertThatThrownBy(() -> systemd.isActive("a.service"))
        .isInstanceOf(QueryTimeoutException.class);
    assertThatThrownBy(() -> systemd.property("a.service", "Job"))
        .isInstanceOf(QueryTimeoutException.class);
  }

  @Test
  void stateOfTheHostIsReadDespiteTheExitStatus() throws IOException {
    assertThat(new Systemd(new ExitResult(1, "stopping")::checkedOutput).isHostStopping()).isTrue();
  }

  @Test
  void onlyAPatternMayMatchNothing() throws IOException {
    var systemd = new Systemd(_ -> "");

    assertThat(systemd.showMatching("a*.service")).isEmpty();
    assertThatThrownBy(() -> systemd.show(List.of("a.service"))).isInstanceOf(IOException.class);
  }
}
