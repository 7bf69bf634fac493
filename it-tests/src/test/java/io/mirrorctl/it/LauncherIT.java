package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.node.daemon.process.JavaCommandLine;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Tests the script {@code mirror-cli/bin/mirrorctl} in an otherwise empty checkout, with stubs for
 * Maven and the JDKs that only print their arguments. The script runs in a separate mount
 * namespace, in which {@code /usr/lib/jvm} contains the test's JDKs.
 */
class LauncherIT {
  private static final Path SCRIPT = Path.of("../mirror-cli/bin/mirrorctl");

  @TempDir Path directory;
  private Path checkout;
  private Path script;
  private Path programs;
  private Path jvms;

  @BeforeAll
  static void requireRoot() {
    HostPrerequisites.requireRoot();
  }

  @BeforeEach
  void createCheckout() throws IOException {
    checkout = directory.resolve("checkout");
    for (String module :
        List.of("mirror-core", "mirror-dlm", "mirror-protocols", "mirror-node", "mirror-cli")) {
      Files.createDirectories(checkout.resolve(module).resolve("src/main/java"));
      Files.writeString(checkout.resolve(module).resolve("pom.xml"), "<project/>");
    }
    Files.writeString(checkout.resolve("pom.xml"), "<project/>");
    script = checkout.resolve("mirror-cli/bin/mirrorctl");
    Files.createDirectories(script.getParent());
    Files.copy(SCRIPT, script);
    programs = Files.createDirectory(directory.resolve("programs"));
    jvms = Files.createDirectory(directory.resolve("jvms"));
    for (String name :
        List.of(
            "bash",
            "cat",
            "chmod",
            "cp",
            "env",
            "find",
            "flock",
            "ln",
            "mkdir",
            "mktemp",
            "mv",
            "nproc",
            "readlink",
            "rm",
            "sed",
            "head",
            "sleep",
            "timeout",
            "touch")) {
      Path program =
          Files.isExecutable(Path.of("/usr/bin", name))
              ? Path.of("/usr/bin", name)
              : Path.of("/bin", name);
      Files.createSymbolicLink(programs.resolve(name), program);
    }
  }

  @AfterEach
  void removeTheLinksToThePrograms() {
    // JUnit warns about every link that points outside its directory.
    Tool.of("rm", "-r", programs).run();
  }

  @Test
  void theFirstRunBuildsAndTheNextOnesDoNot() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    var first = mirrorctl("status").run();
    var second = mirrorctl("status").run();

    assertThat(builds()).isEqualTo(1);
    assertThat(first.out()).contains("java 25.0.3", "io.mirrorctl.cli.Main status");
    assertThat(second.out()).isEqualTo(first.out());
    assertThat(first.err()).startsWith("mirrorctl: building").hasLineCount(1);
    assertThat(second.err()).isEmpty();
  }

  @Test
  void aNewerSourceIsBuiltBeforeTheCommandRuns() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();
    mirrorctl("status").run();

    Files.writeString(checkout.resolve("mirror-core/src/main/java/New.java"), "class New {}");
    mirrorctl("status").run();

    assertThat(builds()).isEqualTo(2);
  }

  @Test
  void aNewCommitIsReportedWithoutABuild() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();
    Path identity = Files.createDirectory(checkout.resolve("packaging")).resolve("build-identity");

    for (String build : List.of("0.5.0+20270101000000.gaa", "0.5.0+20270101000001.gbb")) {
      program(identity, "echo " + build);
      assertThat(mirrorctl("--version").run().out()).contains("-Dmirrorctl.build=" + build);
    }
    assertThat(builds()).isEqualTo(1);
  }

  @Test
  void theJarsOfSourcesAndJavadocAreNotTheProgram() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();
    Path target = Files.createDirectories(checkout.resolve("mirror-cli/target/lib")).getParent();
    Files.writeString(target.resolve("mirror-cli-1-sources.jar"), "sources");
    Files.writeString(target.resolve("mirror-cli-1-javadoc.jar"), "Javadoc");

    mirrorctl("status").run();

    assertThat(target.resolve("run/current/mirror-cli.jar")).hasContent("jar");
  }

  @Test
  void shellCompletionDoesNotWaitForABuild() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    var run =
        mirrorctl("completion-words", "arrays").environment("MIRRORCTL_NO_BUILD", 1).runUnchecked();

    assertThat(run.status()).isEqualTo(1);
    assertThat(run.err()).isEmpty();
    assertThat(directory.resolve("builds")).doesNotExist();
  }

  @Test
  void anExistingMavenBuildIsReused() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    Path target = Files.createDirectories(checkout.resolve("mirror-cli/target/lib")).getParent();
    Files.writeString(target.resolve("mirror-cli-1.jar"), "made by hand");

    mirrorctl("status").run();

    assertThat(checkout.resolve("mirror-cli/target/run/current/mirror-cli.jar"))
        .hasContent("made by hand");
  }

  @Test
  void concurrentFirstRunsBuildOnce() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    var runs = new ArrayList<CompletableFuture<Tool.Output>>();
    for (int i = 0; i < 6; i++) {
      runs.add(CompletableFuture.supplyAsync(() -> mirrorctl("status").run()));
    }

    assertThat(runs).allSatisfy(run -> assertThat(run.join().out()).contains("Main status"));
    assertThat(builds()).isEqualTo(1);
  }

  @Test
  void aRunningCommandKeepsItsClassesWhileAnotherBuilds() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();
    mirrorctl("status").run();
    Path running = checkout.resolve("mirror-cli/target/run/current").toRealPath();
    var hold = List.of("flock", "--shared", "--close", running.toString(), "sleep", "60");

    try (var command = Background.start(hold, directory.resolve("hold.log"))) {
      command.await(
          "lock", () -> Tool.of("flock", "-n", running, "true").runUnchecked().status() != 0);
      modifySource();
      mirrorctl("status").run();
      assertThat(running.resolve("mirror-cli.jar")).exists();
    }
    modifySource();
    mirrorctl("status").run();

    assertThat(running).doesNotExist();
    try (var copies = Files.list(checkout.resolve("mirror-cli/target/run"))) {
      assertThat(copies).hasSize(2); // The newest copy and the link to it.
    }
  }

  @Test
  void aFailedBuildShowsMavensOutputAndRunsNothing() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    program(programs.resolve("mvn"), "echo 'Main.java:[5,3] cannot find symbol'; exit 1");

    var output = mirrorctl("status").runUnchecked();

    assertThat(output.status()).isEqualTo(1);
    assertThat(output.out()).isEmpty();
    assertThat(output.err()).contains("cannot find symbol", "mirrorctl: the build failed");
  }

  @Test
  void theLauncherReportsWhatToInstallIfMavenIsMissing() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");

    var output = mirrorctl("status").runUnchecked();

    assertThat(output.status()).isEqualTo(1);
    assertThat(output.err()).contains("Maven was not found; install Maven 3.10").hasLineCount(1);
  }

  @Test
  void theLauncherReportsWhatToInstallWithoutARecentJdk() throws IOException {
    jdk(jvms.resolve("jdk-17"), "17.0.15");
    maven();

    var output = mirrorctl("status").runUnchecked();

    assertThat(output.status()).isEqualTo(1);
    assertThat(output.err()).contains("no JDK 25 or newer").contains("install one").hasLineCount(1);
  }

  @Test
  void theLauncherPrefersJavaHomeThenThePathThenTheOldestSuitableJdk() throws IOException {
    maven();
    jdk(jvms.resolve("a"), "27");
    jdk(jvms.resolve("b"), "25.0.9");
    jdk(jvms.resolve("c"), "1.8.0_402");
    assertThat(mirrorctl("status").run().out()).contains("java 25.0.9");

    jdk(directory.resolve("path-jdk"), "26.0.1");
    Files.createSymbolicLink(programs.resolve("java"), directory.resolve("path-jdk/bin/java"));
    assertThat(mirrorctl("status").run().out()).contains("java 26.0.1");

    Path home = directory.resolve("home-jdk");
    jdk(home, "28-ea");
    assertThat(mirrorctl("status").environment("JAVA_HOME", home).run().out())
        .contains("java 28-ea");

    jdk(directory.resolve("old-jdk"), "21.0.1");
    assertThat(
            mirrorctl("status").environment("JAVA_HOME", directory.resolve("old-jdk")).run().out())
        .contains("java 26.0.1");
  }

  @Test
  void mavenRunsOnTheJdkThatWasFound() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    mirrorctl("status").environment("JAVA_HOME", "/usr/lib/jvm/jdk-17").run();

    assertThat(Files.readString(directory.resolve("builds"))).contains("/usr/lib/jvm/jdk-25");
  }

  @Test
  void theLauncherWorksThroughALink() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();
    Path link = Files.createSymbolicLink(directory.resolve("mc"), script);

    assertThat(start(link, "status").run().out()).contains("Main status");
  }

  @Test
  void aLauncherNextToItsJarNeedsNoCheckoutOrMaven() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    Path installed = directory.resolve("opt");
    Files.createDirectories(installed.resolve("bin"));
    Files.copy(SCRIPT, installed.resolve("bin/mirrorctl"));
    Files.writeString(installed.resolve("mirror-cli.jar"), "jar");

    assertThat(start(installed.resolve("bin/mirrorctl"), "status").run().out())
        .contains("-cp %s/mirror-cli.jar io.mirrorctl.cli.Main status".formatted(installed));
  }

  @Test
  void argumentsArePassedUnchanged() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    assertThat(mirrorctl("create", "a b", "", "*").run().out()).contains("<create><a b><><*>");
  }

  @Test
  void shortCommandsStartFastAndServersTakeTheUsersOptions() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    assertThat(mirrorctl("status").environment("MIRRORCTL_JAVA_OPTS", "-Xmx9g").run().out())
        .contains("-XX:TieredStopAtLevel=1", "--enable-native-access=ALL-UNNAMED")
        .doesNotContain("-Xmx9g");
    assertThat(mirrorctl("node").environment("MIRRORCTL_JAVA_OPTS", "-Xmx9g -Xss2m").run().out())
        .contains("-Xmx9g -Xss2m", "--enable-native-access=ALL-UNNAMED")
        .contains("-XX:+ExitOnOutOfMemoryError")
        .doesNotContain("TieredStopAtLevel");
    assertThat(mirrorctl("serve-disk").run().out()).doesNotContain("TieredStopAtLevel");
    assertThat(mirrorctl("zookeeper").environment("MIRRORCTL_JAVA_OPTS", "-Xmn1g").run().out())
        .containsSubsequence("-XX:TieredStopAtLevel=1", "-Dio.netty.allocator.maxOrder=", "-Xmn1g");
  }

  /**
   * Otherwise the JVM fills a young generation of several gigabytes before its first collection.
   */
  @Test
  void serversUseLowMemorySettingsUnlessOverridden() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    for (String server : List.of("node", "serve-disk")) {
      assertThat(mirrorctl(server).environment("MIRRORCTL_JAVA_OPTS", "-Xmn1g").run().out())
          .containsSubsequence(
              "-XX:MaxNewSize=",
              "-XX:+UseSerialGC",
              "-Dmirrorctl.sparse-buffers=true",
              "-Dmirrorctl.trim-heap=true",
              "-Xmn1g");
      assertThat(
              mirrorctl(server)
                  .environment("MIRRORCTL_JAVA_OPTS", "-XX:+UseZGC -Xmx32m")
                  .run()
                  .out())
          .contains("-XX:+UseZGC", "-Xmx32m")
          .doesNotContain("SerialGC", "InitialHeapSize");
    }
    assertThat(mirrorctl("simulate").run().out()).doesNotContain("MaxNewSize");
  }

  @ParameterizedTest
  @CsvSource({
    "2,   512, max,        '',       16,  6,  64",
    "64,  3,   max,        '',       16,  6,  64",
    "8,   32,  max,        '',       64,  24, 112",
    "64,  9,   max,        '',       64,  24, 112",
    "128, 512, max,        '',       128, 48, 176",
    "128, 512, 268435456,  '',       16,  6,  64",
    "128, 512, 4294967296, '',       32,  12, 80",
    "128, 512, max,        -Xmn100m, 16,  6,  64",
    "128, 512, max,        @options, 16,  6,  64",
  })
  void theYoungGenerationsGrowWithTheHost(
      int processors, long gib, String limit, String options, int node, int pool, int heap)
      throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();
    Files.delete(programs.resolve("nproc"));
    program(programs.resolve("nproc"), "echo " + processors);
    Path cgroups = Files.createDirectories(directory.resolve("cgroups/memory")).getParent();
    Files.writeString(cgroups.resolve("memory.max"), limit + "\n");
    Files.writeString(cgroups.resolve("memory/memory.limit_in_bytes"), limit + "\n");
    Path memory =
        Files.writeString(directory.resolve("meminfo"), "MemTotal: %d kB\n".formatted(gib << 20));
    Path onHost = directory.resolve("on-host");
    program(
        onHost,
        "/bin/mount --bind '%s' /proc/meminfo && /bin/mount --bind '%s' /sys/fs/cgroup && exec \"$@\""
            .formatted(memory, cgroups));

    assertThat(
            start(onHost, script, "node").environment("MIRRORCTL_JAVA_OPTS", options).run().out())
        .contains("-XX:MaxNewSize=%dm".formatted(node), "-XX:InitialHeapSize=%dm".formatted(heap));
    assertThat(
            start(onHost, script, "serve-disk")
                .environment("MIRRORCTL_JAVA_OPTS", options)
                .run()
                .out())
        .contains("-XX:MaxNewSize=%dm".formatted(pool));
    int worker = node / 2;
    assertThat(
            start(onHost, script, AttachWorkerMain.COMMAND, "ctl")
                .environment("MIRRORCTL_JAVA_OPTS", options)
                .run()
                .out())
        .contains("-Xms%dm -Xmx%dm -XX:MaxNewSize=%dm".formatted(8 + worker, 152 + worker, worker));
    assertThat(start(onHost, script, "attach-service", "run").run().out())
        .contains(String.join(" ", JavaCommandLine.SMALL_HEAP_OPTIONS));
  }

  /** The service's process has the same limits as the one that attach starts in the background. */
  @Test
  void anAttachmentUsesLowMemorySettingsUnlessOverridden() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    Tool attach = mirrorctl("attach", "vol", "--foreground", "--wait");

    assertThat(attach.environment("MIRRORCTL_JAVA_OPTS", "-Xmx1g").run().out())
        .contains(String.join(" ", JavaCommandLine.SMALL_HEAP_OPTIONS) + " -Xmx1g");
    assertThat(
            mirrorctl(AttachWorkerMain.COMMAND, "ctl")
                .environment("MIRRORCTL_JAVA_OPTS", "-Xmx1g")
                .run()
                .out())
        .contains(AttachWorkerMain.JAVA_OPTIONS)
        .contains(String.join(" ", JavaCommandLine.SMALL_HEAP_OPTIONS) + " -Xmx1g")
        .doesNotContain("TieredStopAtLevel");
  }

  /** Java refuses to start with two garbage collectors. */
  @Test
  void aUserSelectedCollectorReplacesTheDefault() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    for (String command : List.of("status", "node", "attach", "attach --foreground")) {
      Object[] words = command.split(" ");
      assertThat(mirrorctl(words).run().out()).containsOnlyOnce("-XX:+UseSerialGC");
      for (String variable :
          List.of("MIRRORCTL_JAVA_OPTS", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS")) {
        assertThat(mirrorctl(words).environment(variable, "-XX:+UseParallelGC").run().out())
            .doesNotContain("-XX:+UseSerialGC");
      }
    }
  }

  @Test
  void aLaterJavaIsNotGivenOptionsThatItMayNotKnow() throws IOException {
    maven();
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    assertThat(mirrorctl("node").run().out())
        .contains("ArchiveRelocationMode", "-XX:C1", "-XX:Tier4");

    jdk(jvms.resolve("jdk-25"), "26");
    assertThat(mirrorctl("node").run().out())
        .contains("SharedArchiveFile")
        .doesNotContain(
            "ArchiveRelocationMode", "UnlockDiagnosticVMOptions", "-XX:C1", "-XX:Tier4");
  }

  @Test
  void everyCommandUsesTheClassDataArchive() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    for (String command : List.of("status", "node", "serve-disk")) {
      assertThat(mirrorctl(command).run().out())
          .contains("-XX:SharedArchiveFile=" + archive(checkout.resolve("mirror-cli/target/run")));
    }
    assertThat(archive(checkout.resolve("mirror-cli/target/run"))).hasContent("classes");
  }

  @Test
  void theDemoAndShellCompletionLeaveTheClassDataArchiveToTheNextCommand() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();

    assertThat(mirrorctl("demo").run().out()).doesNotContain("SharedArchiveFile");
    assertThat(mirrorctl("completion-words").environment("MIRRORCTL_NO_BUILD", 1).run().out())
        .doesNotContain("SharedArchiveFile");

    assertThat(mirrorctl("status").run().out()).contains("SharedArchiveFile");
    assertThat(mirrorctl("demo").run().out()).contains("SharedArchiveFile");
    assertThat(builds()).isEqualTo(1);
  }

  @Test
  void aFailedClassDataArchiveIsNotAttemptedAgain() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    maven();
    Path attempts = directory.resolve("attempts");
    program(
        jvms.resolve("jdk-25/bin/java"),
        "[[ $* != *TrainingRun* ]] || { echo failed >>%s; exit 1; }".formatted(attempts));

    mirrorctl("status").run();
    mirrorctl("status").run();

    assertThat(attempts).hasContent("failed");
  }

  @Test
  void theClassDataArchiveOfAnInstallationIsOptionalAndCreatedOnRequest() throws IOException {
    jdk(jvms.resolve("jdk-25"), "25.0.3");
    Path installed = directory.resolve("opt");
    Path program = installed.resolve("bin/mirrorctl");
    Files.createDirectories(program.getParent());
    Files.copy(SCRIPT, program);
    Files.writeString(installed.resolve("mirror-cli.jar"), "jar");

    assertThat(start(program, "node").run().out()).doesNotContain("SharedArchiveFile");
    assertThat(start(program, "archive-classes").run().out()).isEmpty();

    assertThat(start(program, "node").run().out())
        .contains("-XX:SharedArchiveFile=%s/mirrorctl.jsa".formatted(installed));
    assertThat(
            start(program, "node")
                .environment("MIRRORCTL_JAVA_OPTS", "-XX:AOTCache=mine")
                .run()
                .out())
        .contains("-XX:AOTCache=mine")
        .doesNotContain("SharedArchiveFile"); // Java rejects the two options together.
  }

  private static Path archive(Path runs) throws IOException {
    return runs.resolve("current").toRealPath().resolve("mirrorctl.jsa");
  }

  private Tool mirrorctl(Object... arguments) {
    return start(script, arguments);
  }

  private Tool start(Path program, Object... arguments) {
    String inPlace =
        "mkdir -p /usr/lib/jvm && mount --bind \"$JVMS\" /usr/lib/jvm && PATH=$PROGRAMS exec \"$@\"";
    var command = new ArrayList<Object>(Mounts.shellInNewNamespace(inPlace));
    command.add("sh");
    command.add(program);
    command.addAll(List.of(arguments));
    return Tool.of(command)
        .environment("JVMS", jvms)
        .environment("PROGRAMS", programs)
        .environment("JAVA_HOME", "")
        .environment("MIRRORCTL_JAVA_OPTS", "");
  }

  private void jdk(Path home, String version) throws IOException {
    Files.createDirectories(home.resolve("bin"));
    Files.writeString(home.resolve("release"), "JAVA_VERSION=\"%s\"\n".formatted(version));
    program(
        home.resolve("bin/java"),
        """
        case " $* " in
          *" io.mirrorctl.cli.ClassArchiveTrainingRun "*) touch "$XDG_STATE_HOME/loaded"; exit ;;
          *" -Xshare:dump "*) echo classes >"${!##*=}"; exit ;;
        esac
        echo java %s "$@"; while [ $1 != io.mirrorctl.cli.Main ]; do shift; done; shift; printf '<%%s>' "$@"\
        """
            .formatted(version));
    program(home.resolve("bin/javac"), "exit 1");
  }

  private void maven() throws IOException {
    program(
        programs.resolve("mvn"),
        """
        echo "$JAVA_HOME" >>%s
        sleep 0.2
        mkdir -p mirror-cli/target/lib
        touch mirror-cli/target/lib/guava.jar
        [ -e mirror-cli/target/mirror-cli-1.jar ] || echo jar >mirror-cli/target/mirror-cli-1.jar\
        """
            .formatted(directory.resolve("builds")));
  }

  private void modifySource() throws IOException {
    Files.writeString(checkout.resolve("mirror-core/pom.xml"), "<project><changed/></project>");
  }

  private long builds() throws IOException {
    return Files.readAllLines(directory.resolve("builds")).size();
  }

  private static void program(Path file, String text) throws IOException {
    Files.writeString(file, "#!/bin/bash\n" + text + "\n");
    Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwxr-xr-x"));
  }
}
