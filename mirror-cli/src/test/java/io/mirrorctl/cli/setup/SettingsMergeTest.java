package io.mirrorctl.cli.setup;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that a merge changes only what setup has changed. In the tables, ¶ is a line break. */
class SettingsMergeTest {
  private static SettingsMerge merge(String file, String before, String after, String edited) {
    return new SettingsMerge(OperatorEdits.syntaxOf(file).orElseThrow(), before, after, edited);
  }

  private static void check(String file, String lineBreak, String start, String... texts) {
    List<String> text = List.of(texts).stream().map(one -> one.replace("¶", "\n")).toList();
    String expected = start + text.get(3).replace("\n", lineBreak);
    SettingsMerge merge =
        merge(file, text.get(0), text.get(1), start + text.get(2).replace("\n", lineBreak));

    assertThat(merge.conflicts()).isEmpty();
    assertThat(merge.text()).isEqualTo(expected);
    assertThat(merge(file, text.get(0), text.get(1), expected).text())
        .as("a repeated merge")
        .isEqualTo(expected);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          allow: [a, b]¶nbd: [a:1, a:2]                    | 1
          allow: [a, b]¶nbd: a:1¶iscsi: a                  | 1
          allow: [a, b]¶nbd: a:1¶iscsi: a¶iscsi-allow: x   | 0
          allow: [a, b]¶nbd: [a:1, "unix:/s"]              | 0
          allow: [a, b, x]¶nbd: [a:1, a:2]                 | 0
          """)
  void leavingAClusterOpensNoListenerToEveryone(String edited, int conflicts) {
    SettingsMerge merge =
        merge("node.yaml", "nbd: a:1\nallow: [a,b]", "name: n", edited.replace("¶", "\n"));

    assertThat(merge.conflicts()).hasSize(conflicts);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '`',
      textBlock =
          """
          allow: [a]       | allow: [a,b]   | allow: [ x, 'a' ] # y¶http: h       | allow: [ x, 'a',b ] # y¶http: h
          allow: [a]       | allow: [a,b]   | allow:¶  - a # one¶  - x¶http: h    | allow:¶  - a # one¶  - x¶  - b¶http: h
          allow: [a]       | allow: [a,b]   | http: h¶allow:¶- a                  | http: h¶allow:¶- a¶- b¶
          allow: [a]       | allow: [a,b]   | allow: a # one                      | allow: ["a", b] # one
          allow: [a]       | allow: [a,b]   | http: h                             | http: h
          allow: [a,b]     | allow: [a]     | allow: [x, b, a]                    | allow: [x,  a]
          allow: [a,b]     | allow: [a]     | allow: [a, # 1, 2¶  b¶  ]           | allow: [a # 1, 2¶  ]
          allow: [a,b]     | allow: [a]     | allow:¶- b # two¶- a¶- b¶           | allow:¶ # two¶- a¶
          allow: [a,b]     | allow: [a,c]   | allow: [b, x] # 😀¶http: h          | allow: [c, x] # 😀¶http: h
          nbd: a:1         | nbd: b:1       | nbd: [a:1, "unix:/s"]               | nbd: [b:1, "unix:/s"]
          nbd: a:1         | nbd: b:1       | nbd: ":1"                           | nbd: ":1"
          name: n          | name: n¶tls: a | name: n # last                      | name: n # last¶tls: a¶
          name: n          | name: n¶tls: a | ---¶  name: n¶...¶                  | ---¶  name: n¶  tls: a¶...¶
          name: n          | name: n¶tls: a | {"name": "n", "http": "h"} # x      | {"name": "n", "http": "h", tls: a} # x
          name: n          | name: n¶tls: a | name: n¶tls:¶http: h                | name: n¶tls: a¶http: h
          name: n¶tls: a   | name: n        | tls: a¶name: n¶fence: "x #y"        | name: n¶fence: "x #y"
          name: n¶tls: a   | name: n        | {name: n, tls: a}                   | {name: n }
          zookeeper: a,b   | zookeeper: a,c | zookeeper: >-¶  b,a¶http: h         | zookeeper: a,c¶http: h
          name: n          | disks: [d]     | name: n¶disks: []                   | disks: [d]
          name: n          | disks: [d]     | name: n¶disks:¶- /dev/sd*¶          | disks:¶- /dev/sd*¶- d¶
          disks: [d]       | name: n        | disks: # why¶  - d¶http: h¶         | `# why¶http: h¶name: n¶`
          pools: [{a: 1, b: 2}] | pools: [{a: 1, b: 2},{a: 3}] | pools:¶- b: 2¶  a: 1¶http: h | pools:¶- b: 2¶  a: 1¶- {a: 3}¶http: h
          pools: [{a: 1, b: 2}] | pools: [{a: 3}] | pools:¶- b: 2 # x¶  a: 1¶http: h | pools:¶# x¶- {a: 3}¶http: h
          pools: [{a: 1},{a: 3}] | pools: [{a: 3}] | pools:¶- a: 1¶# x¶- a: 3¶ | pools:¶# x¶- a: 3¶
          """)
  void yaml(String before, String after, String edited, String expected) {
    check("node.yaml", "\n", "", before, after, edited, expected);
    check("node.yaml", "\r\n", "# 😀 é\r\n", before, after, edited, expected);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '`',
      textBlock =
          """
          OPTIONS="--allow=a"     | OPTIONS="--allow=a --allow=b" | OPTIONS=--allow a --http :1¶X=1 | OPTIONS=--allow a --allow=b --http :1¶X=1
          OPTIONS="--allow=a --allow=b" | OPTIONS=--allow=a | OPTIONS='--allow x --allow b --allow a' | OPTIONS='--allow x --allow a'
          OPTIONS="--nbd=a:1"     | OPTIONS="\\"--nbd=[b]:1\\"" | OPTIONS="--nbd=a:1 \\¶  --http=:1" | OPTIONS="--nbd=[b]:1 \\¶  --http=:1"
          OPTIONS="\\"--nbd=[b]:1\\"" | OPTIONS=--nbd=a:1 | OPTIONS="\\"--nbd=[b]:1\\" --x" | OPTIONS="--nbd=a:1 --x"
          OPTIONS="--tls=allow --y" | OPTIONS="--y --z" | OPTIONS=--tls allow --y \\¶ --x 1¶# end | OPTIONS= --y \\¶ --x 1 --z¶# end
          DISK=/a¶OPTIONS=--y     | DISK="/b c"¶OPTIONS=--y | X=1¶DISK='/a'¶OPTIONS=--y | X=1¶DISK="/b c"¶OPTIONS=--y
          """)
  void environment(String before, String after, String edited, String expected) {
    check("disk-a.env", "\n", "# é\n", before, after, edited, expected);
    if (!edited.contains("\\¶")) {
      check("disk-a.env", "\r\n", "# é\r\n", before, after, edited, expected);
    }
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          server.1=a¶t=1 | server.1=b¶t=1 | t=1¶ server.1 : a¶#server.1=a¶t=2 | t=1¶ server.1 : b¶#server.1=a¶t=2
          a=1            | b=2            | a=1¶x=1¶a=1                       | x=1¶b=2¶
          hosts=a b      | hosts=a c d    | hosts=x, a b¶y=1                  | hosts=x, a d c¶y=1
          After=a\\x20 b | After=b        | After=a\\x20¶After=b x            | After=b x
          fd00::1=a      | fd00::1=b      | fd00::2=a¶fd00::1=a               | fd00::2=a¶fd00::1=b
          """)
  void keysAndValues(String before, String after, String edited, String expected) {
    check("zoo.cfg", "\n", "", before, after, edited, expected);
    check("zoo.cfg", "\r\n", "# é\r\n", before, after, edited, expected);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          node.yaml | tls-ca: a    | tls-ca: b    | tls-ca: mine
          node.yaml | tls-ca: a    | tls-ca: b    | http: h
          node.yaml | http: h      | tls-ca: b    | tls-ca: mine
          node.yaml | tls: allow   | http: h      | tls: require
          node.yaml | allow: [a,b] | allow: [a]   | allow: [b]
          zoo.cfg   | server.1=a   | server.1=b   | server.1=mine
          a.env     | OPTIONS=--x  | OPTIONS=--tls=allow | OPTIONS=--x --tls off
          """)
  void aValueThatBothSidesChangeIsAConflict(
      String file, String before, String after, String edited) {
    assertThat(merge(file, before, after, edited).conflicts()).hasSize(1);
  }

  @Test
  void aValueThatOnlyTheOperatorChangesIsKeptAndReported() {
    SettingsMerge merge = merge("zoo.cfg", "tickTime=500", "tickTime=500", "tickTime=900");

    assertThat(merge.text()).isEqualTo("tickTime=900");
    assertThat(merge.notes()).singleElement().asString().contains("900", "500");
  }

  @ParameterizedTest
  @ValueSource(strings = {"a: [", "a: 1\na: 2", "- a", "a: 1\n---\nb: 2", "a: &x 1\nb: *x"})
  void invalidYamlIsNeverChanged(String edited) {
    assertThatIllegalArgumentException().isThrownBy(() -> merge("n.yaml", "", "b: 1", edited));
  }

  @Test
  void listenersFollowTheHost() {
    SettingsMerge merge =
        merge("n.yaml", "", "", "http: 10.0.0.1:80\niscsi: [10.0.0.1, 10.0.0.11]\nx: 10.0.0.1");
    merge.moveListeners("10.0.0.1", "fd00::1");
    assertThat(merge.text())
        .isEqualTo("http: \"[fd00::1]:80\"\niscsi: [\"[fd00::1]\", 10.0.0.11]\nx: 10.0.0.1");

    merge = merge("a.env", "", "", "OPTIONS=--http 10.0.0.1:80 --allow 10.0.0.1");
    merge.moveListeners("10.0.0.1", "10.0.0.2");
    assertThat(merge.text()).isEqualTo("OPTIONS=--http=10.0.0.2:80 --allow 10.0.0.1");
  }
}
