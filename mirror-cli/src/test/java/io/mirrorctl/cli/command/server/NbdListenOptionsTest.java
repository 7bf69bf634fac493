package io.mirrorctl.cli.command.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.List;
import org.junit.jupiter.api.Test;

class NbdListenOptionsTest {
  private static String warning(AddressRange... allowed) {
    var text = new StringWriter();
    var writer = new PrintWriter(text);
    NbdListenOptions.warnIfExposed(
        List.of(new Endpoint.Tcp("", 10809)),
        NbdTls.OFF,
        List.of(allowed),
        new Console(writer, writer, ReportFormat.TEXT, false, false));
    return text.toString();
  }

  @Test
  void theWarningAdvisesOnlyOptionsThatAreNotSetYet() {
    assertThat(warning()).contains("--allow", "--tls-cert");
    assertThat(warning(AddressRange.parse("192.0.2.0/24")))
        .contains("--tls-cert")
        .doesNotContain("--allow");
  }
}
