package io.mirrorctl.cli.command.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ClusterOptionsTest {

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          --cluster c                                                  | needs either --zookeeper
          --cluster c --zookeeper h:1 --embedded-zookeeper             | needs either --zookeeper
          --zookeeper h:1                                              | without --cluster
          --session-timeout 3s                                         | without --cluster
          --cluster a/b --zookeeper h:1                                | cannot be a cluster's name
          --cluster c --zookeeper h                                    | expected a comma-separated list of host:port
          --zookeeper-root /r                                          | without --cluster
          --cluster c --zookeeper h:1/r --zookeeper-root /s            | specify different roots; omit one of them
          --cluster c --zookeeper h:1/r,i:1/r                          | after the last server
          --cluster c --zookeeper h:1 --zookeeper-root r               | path "r" does not begin with /
          --cluster c --zookeeper h:1 --zookeeper-root /zookeeper      | is reserved for internal use
          --cluster c --embedded-zookeeper d --zookeeper-root /r       | omit --zookeeper-root
          --cluster c --zookeeper h:1 --session-timeout soon           | --session-timeout requires a duration
          --cluster c --zookeeper h:1 --session-timeout 10ms           | must be 1 s to 10 min
          --cluster c --zookeeper h:1 --fence reboot                   | --fence takes exec:CMD
          --cluster c --zookeeper h:1 --arbiter exec:                  | --arbiter takes exec:CMD
          --arbiter exec:true                                          | without --cluster
          --cluster c --zookeeper h:1 --zookeeper-listen h:1           | requires --embedded-zookeeper
          --cluster c --zookeeper h:1 --zookeeper-tls-key k.pem        | need --zookeeper-tls-ca
          --cluster c --embedded-zookeeper d --zookeeper-user f        | generates its own user
          --cluster c --embedded-zookeeper d --zookeeper-listen h      | requires HOST:PORT
          """)
  void invalidOptionsAreAUsageErrorWithAReason(String options, String why) {
    List<String> arguments = new ArrayList<>(List.of("node", "--name", "n"));
    arguments.addAll(Arrays.asList(options.strip().split(" +")));

    Cli.Run run = Cli.run(arguments.toArray());

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains(why);
  }
}
