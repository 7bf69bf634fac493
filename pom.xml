<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <groupId>io.mirrorctl</groupId>
  <artifactId>mirrorctl-parent</artifactId>
  <version>0.5.0</version>
  <packaging>pom</packaging>
  <name>mirrorctl</name>
  <description>A clustered RAID1 mirror in user space</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
      <url>https://www.apache.org/licenses/LICENSE-2.0.txt</url>
    </license>
  </licenses>

  <modules>
    <module>mirror-core</module>
    <module>mirror-dlm</module>
    <module>mirror-simulation</module>
    <module>mirror-protocols</module>
    <module>mirror-node</module>
    <module>mirror-attach</module>
    <module>mirror-console</module>
    <module>mirror-lab</module>
    <module>mirror-cli</module>
    <module>mirror-manual</module>
    <module>it-tests</module>
    <module>packaging/bom</module>
  </modules>

  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <maven.compiler.fork>true</maven.compiler.fork>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>2026-11-20T00:00:00Z</project.build.outputTimestamp>

    <guava.version>33.8.0-jre</guava.version>
    <picocli.version>4.7.7</picocli.version>
    <jackson.version>3.2.4</jackson.version>
    <slf4j.version>2.0.20</slf4j.version>
    <!-- On Maven Central, the latest version of the bridge is older than that of the SLF4J API. -->
    <slf4jBridge.version>2.0.18</slf4jBridge.version>
    <logback.version>1.6.6</logback.version>
    <!-- Part of the POM of version 1.10.0 is missing from Maven Central. -->
    <prometheus.version>1.9.0</prometheus.version>
    <tlschannel.version>0.10.1</tlschannel.version>
    <junit.version>5.14.4</junit.version>
    <assertj.version>3.27.7</assertj.version>
    <awaitility.version>4.3.0</awaitility.version>
    <archunit.version>1.5.0</archunit.version>
    <curator.version>5.9.0</curator.version>
    <zookeeper.version>3.9.5</zookeeper.version>
    <!-- A ZooKeeper server needs these two libraries, but they are not transitive dependencies of ZooKeeper. -->
    <metrics.version>3.2.5</metrics.version>
    <snappy.version>1.1.10.4</snappy.version>
    <xz.version>1.12</xz.version>
    <jazzer.version>0.30.0</jazzer.version>
    <testcontainers.version>2.0.5</testcontainers.version>
    <japicmp.version>0.27.0</japicmp.version>
    <errorprone.version>2.50.0</errorprone.version>
    <nullaway.version>0.14.4</nullaway.version>
    <googleJavaFormat.version>2.0.0</googleJavaFormat.version>

    <surefire.version>3.6.1</surefire.version>
    <spotless.version>3.11.0</spotless.version>
    <!-- The package java.lang is opened for simulations and interleaving tests, which schedule virtual threads
         themselves. The parallelism is set because the common pool has only one thread on two cores, so tasks that
         tests start concurrently would run sequentially. -->
    <test.jvmArgs>${test.compiler} --enable-native-access=ALL-UNNAMED --add-opens=java.base/java.lang=ALL-UNNAMED -Djdk.trackAllThreads=false ${test.memory} -Djava.util.concurrent.ForkJoinPool.common.parallelism=8 -Dmirrorctl.log=warn -Dtest.part=${test.part}</test.jvmArgs>
    <!-- Huge pages save a few percent of the run time. The warning on systems without them is suppressed. -->
    <test.memory>-Xmx1g -Xms512m -Xmn256m -XX:+UseSerialGC -XX:+UseTransparentHugePages -Xlog:pagesize=off</test.memory>
    <!-- The full seed counts are divided by this number; see Seeds. -->
    <test.part>12</test.part>
    <!-- The optimizing JIT compiler only pays off in long test runs. -->
    <test.compiler>-XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=128m</test.compiler>
    <!-- This many test classes run in parallel. More forks overlap more waiting, but each takes about ten seconds to
         warm up. -->
    <test.forks>5</test.forks>
    <!-- The order is chosen so that no slow test class starts last. -->
    <test.order>alphabetical</test.order>
    <test.phase>test</test.phase>
    <test.groups>!slow &amp; !nightly</test.groups>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.junit</groupId>
        <artifactId>junit-bom</artifactId>
        <version>${junit.version}</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-core</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-core</artifactId>
        <version>${project.version}</version>
        <type>test-jar</type>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-dlm</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-protocols</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-protocols</artifactId>
        <version>${project.version}</version>
        <type>test-jar</type>
        <scope>test</scope>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-node</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-node</artifactId>
        <version>${project.version}</version>
        <type>test-jar</type>
        <scope>test</scope>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-simulation</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-attach</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-console</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-lab</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-cli</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>com.google.guava</groupId>
        <artifactId>guava</artifactId>
        <version>${guava.version}</version>
      </dependency>
      <dependency>
        <groupId>info.picocli</groupId>
        <artifactId>picocli</artifactId>
        <version>${picocli.version}</version>
      </dependency>
      <dependency>
        <groupId>tools.jackson.core</groupId>
        <artifactId>jackson-databind</artifactId>
        <version>${jackson.version}</version>
      </dependency>
      <dependency>
        <groupId>tools.jackson.dataformat</groupId>
        <artifactId>jackson-dataformat-yaml</artifactId>
        <version>${jackson.version}</version>
      </dependency>
      <dependency>
        <groupId>org.slf4j</groupId>
        <artifactId>slf4j-api</artifactId>
        <version>${slf4j.version}</version>
      </dependency>
      <dependency>
        <groupId>org.slf4j</groupId>
        <artifactId>slf4j-jdk-platform-logging</artifactId>
        <version>${slf4jBridge.version}</version>
      </dependency>
      <dependency>
        <groupId>ch.qos.logback</groupId>
        <artifactId>logback-classic</artifactId>
        <version>${logback.version}</version>
      </dependency>
      <dependency>
        <groupId>io.prometheus</groupId>
        <artifactId>prometheus-metrics-exposition-textformats</artifactId>
        <version>${prometheus.version}</version>
      </dependency>
      <dependency>
        <groupId>com.github.marianobarrios</groupId>
        <artifactId>tls-channel</artifactId>
        <version>${tlschannel.version}</version>
      </dependency>
      <dependency>
        <groupId>org.apache.curator</groupId>
        <artifactId>curator-framework</artifactId>
        <version>${curator.version}</version>
      </dependency>
      <dependency>
        <groupId>org.apache.curator</groupId>
        <artifactId>curator-recipes</artifactId>
        <version>${curator.version}</version>
        <scope>test</scope>
      </dependency>
      <dependency>
        <groupId>org.apache.zookeeper</groupId>
        <artifactId>zookeeper</artifactId>
        <version>${zookeeper.version}</version>
        <exclusions>
          <!-- The application chooses its own logging backend. -->
          <exclusion>
            <groupId>ch.qos.logback</groupId>
            <artifactId>*</artifactId>
          </exclusion>
          <!-- This artifact contains OpenSSL for five platforms, but ZooKeeper uses Java's TLS by default. -->
          <exclusion>
            <groupId>io.netty</groupId>
            <artifactId>netty-tcnative-boringssl-static</artifactId>
          </exclusion>
        </exclusions>
      </dependency>
      <dependency>
        <groupId>io.dropwizard.metrics</groupId>
        <artifactId>metrics-core</artifactId>
        <version>${metrics.version}</version>
      </dependency>
      <dependency>
        <groupId>org.xerial.snappy</groupId>
        <artifactId>snappy-java</artifactId>
        <version>${snappy.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-dlm</artifactId>
        <version>${project.version}</version>
        <type>test-jar</type>
        <scope>test</scope>
      </dependency>
      <dependency>
        <groupId>org.assertj</groupId>
        <artifactId>assertj-core</artifactId>
        <version>${assertj.version}</version>
        <scope>test</scope>
      </dependency>
      <dependency>
        <groupId>org.awaitility</groupId>
        <artifactId>awaitility</artifactId>
        <version>${awaitility.version}</version>
        <scope>test</scope>
      </dependency>
      <dependency>
        <groupId>com.tngtech.archunit</groupId>
        <artifactId>archunit-junit5</artifactId>
        <version>${archunit.version}</version>
        <scope>test</scope>
      </dependency>
      <dependency>
        <groupId>org.tukaani</groupId>
        <artifactId>xz</artifactId>
        <version>${xz.version}</version>
        <scope>test</scope>
      </dependency>
      <dependency>
        <groupId>org.testcontainers</groupId>
        <artifactId>testcontainers</artifactId>
        <version>${testcontainers.version}</version>
        <scope>test</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.junit.platform</groupId>
      <artifactId>junit-platform-launcher</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-jdk-platform-logging</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>ch.qos.logback</groupId>
      <artifactId>logback-classic</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.assertj</groupId>
      <artifactId>assertj-core</artifactId>
    </dependency>
    <dependency>
      <groupId>org.awaitility</groupId>
      <artifactId>awaitility</artifactId>
    </dependency>
  </dependencies>

  <build>
    <pluginManagement>
      <plugins>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId>
          <artifactId>maven-clean-plugin</artifactId>
          <version>3.5.0</version>
        </plugin>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId>
          <artifactId>maven-resources-plugin</artifactId>
          <version>3.4.0</version>
        </plugin>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId>
          <artifactId>maven-install-plugin</artifactId>
          <version>3.1.4</version>
        </plugin>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId>
          <artifactId>maven-deploy-plugin</artifactId>
          <version>3.1.4</version>
        </plugin>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId>
          <artifactId>maven-site-plugin</artifactId>
          <version>3.21.0</version>
        </plugin>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId>
          <artifactId>maven-dependency-plugin</artifactId>
          <version>3.9.0</version>
        </plugin>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId>
          <artifactId>maven-surefire-plugin</artifactId>
          <version>${surefire.version}</version>
          <configuration>
            <argLine>${test.jvmArgs}</argLine>
            <environmentVariables>
              <!-- File names may contain any character. -->
              <LC_ALL>C.UTF-8</LC_ALL>
              <!-- On Debian, an ordinary user's path lacks programs such as mkfs.ext4. -->
              <PATH>${env.PATH}:/usr/sbin:/sbin</PATH>
              <MIRRORCTL_JAVA_OPTS>${test.compiler}</MIRRORCTL_JAVA_OPTS>
              <!-- Tests must never use the state directory of this host's real nodes. -->
              <XDG_STATE_HOME>${project.build.directory}/state/${surefire.forkNumber}</XDG_STATE_HOME>
            </environmentVariables>
          </configuration>
          <executions>
            <execution>
              <id>default-test</id>
              <phase>${test.phase}</phase>
              <configuration>
                <groups>${test.groups}</groups>
                <forkCount>${test.forks}</forkCount>
                <runOrder>${test.order}</runOrder>
                <redirectTestOutputToFile>true</redirectTestOutputToFile>
              </configuration>
            </execution>
          </executions>
        </plugin>
        <plugin>
          <!-- Spotless runs in Maven's own JVM, which must support the language level. -->
          <groupId>com.diffplug.spotless</groupId>
          <artifactId>spotless-maven-plugin</artifactId>
          <version>${spotless.version}</version>
          <configuration>
            <java>
              <googleJavaFormat>
                <version>${googleJavaFormat.version}</version>
              </googleJavaFormat>
            </java>
          </configuration>
        </plugin>
        <plugin>
          <groupId>org.codehaus.mojo</groupId>
          <artifactId>exec-maven-plugin</artifactId>
          <version>3.6.4</version>
        </plugin>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId>
          <artifactId>maven-jar-plugin</artifactId>
          <version>3.5.0</version>
          <executions>
            <execution>
              <id>default-jar</id>
              <configuration>
                <archive>
                  <manifestEntries>
                    <Automatic-Module-Name>${module.name}</Automatic-Module-Name>
                  </manifestEntries>
                </archive>
              </configuration>
            </execution>
          </executions>
        </plugin>
      </plugins>
    </pluginManagement>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-toolchains-plugin</artifactId>
        <version>3.3.0</version>
        <executions>
          <execution>
            <goals>
              <goal>select-jdk-toolchain</goal>
            </goals>
            <configuration>
              <!-- This is a range because a plain 25 would not match 25.0.3. -->
              <version>[25,)</version>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
        <configuration>
          <showWarnings>true</showWarnings>
          <failOnWarning>true</failOnWarning>
          <compilerArgs>
            <arg>-Xlint:all,-processing</arg>
            <!-- The compiler runs for only seconds, so disabling the optimizing JIT halves its CPU time. -->
            <arg>-J-XX:TieredStopAtLevel=1</arg>
            <arg>-J-XX:+UseSerialGC</arg>
            <arg>-J-XX:CompileThresholdScaling=0.4</arg>
          </compilerArgs>
        </configuration>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <profile>
      <!-- This profile searches for inputs that break a decoder: mvn verify -Pfuzz -pl mirror-cli -am
           '-Dtest=*FuzzTest' '-Dtest.groups=!nightly' -Dfuzz.seconds=90 -->
      <id>fuzz</id>
      <dependencies>
        <dependency>
          <groupId>com.code-intelligence</groupId>
          <artifactId>jazzer</artifactId>
          <version>${jazzer.version}</version>
          <scope>test</scope>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <!-- This profile builds the additional artifacts that are published; "packaging/build" uses it for a release.
           mvn package javadoc:aggregate-no-fork -DskipTests -Prelease
           writes the Javadoc of all modules, with links between them. To publish to a directory: mvn deploy -Prelease
           -DskipTests -Dmaven.install.skip -DaltDeploymentRepository=here::file:///srv/maven
           Both skip the tests, as .ci/run has run them. -->
      <id>release</id>
      <build>
        <plugins>
          <plugin>
            <groupId>org.apache.maven.plugins</groupId>
            <artifactId>maven-source-plugin</artifactId>
            <version>3.4.0</version>
            <executions>
              <execution>
                <goals>
                  <goal>jar-no-fork</goal>
                </goals>
              </execution>
            </executions>
          </plugin>
          <plugin>
            <groupId>org.apache.maven.plugins</groupId>
            <artifactId>maven-javadoc-plugin</artifactId>
            <version>3.12.0</version>
            <configuration>
              <doclint>all,-missing</doclint>
              <failOnWarnings>true</failOnWarnings>
              <quiet>true</quiet>
              <notimestamp>true</notimestamp>
              <!-- The default footer claims a copyright with "All rights reserved". -->
              <bottom>mirrorctl ${project.version}</bottom>
              <!-- The jars of ZooKeeper share packages, so they cannot be on the module path. -->
              <legacyMode>true</legacyMode>
              <!-- The modules have no website to link to. -->
              <detectOfflineLinks>false</detectOfflineLinks>
              <additionalOptions>--no-fonts</additionalOptions>
              <additionalJOptions>
                <option>-J-XX:TieredStopAtLevel=1</option>
                <option>-J-XX:+UseSerialGC</option>
              </additionalJOptions>
            </configuration>
            <executions>
              <execution>
                <goals>
                  <goal>jar</goal>
                </goals>
              </execution>
            </executions>
          </plugin>
        </plugins>
      </build>
    </profile>
    <profile>
      <!-- mvn verify -Pslow runs the tests with the tag slow; see CONTRIBUTING.md. -->
      <id>slow</id>
      <properties>
        <test.groups>slow &amp; !nightly</test.groups>
      </properties>
    </profile>
    <profile>
      <!-- -Dtest=X runs X, whatever its tags and its module are. -->
      <id>named-tests</id>
      <activation>
        <property>
          <name>test</name>
        </property>
      </activation>
      <properties>
        <test.groups>any() | none()</test.groups>
        <surefire.failIfNoSpecifiedTests>false</surefire.failIfNoSpecifiedTests>
      </properties>
    </profile>
    <profile>
      <!-- .ci/lint uses this profile to compile with Error Prone, which takes five times as long. -->
      <id>lint</id>
      <properties>
        <!-- picocli initializes the fields that have these annotations. -->
        <nullaway.options>-XepOpt:NullAway:OnlyNullMarked=true -XepOpt:NullAway:ExcludedFieldAnnotations=picocli.CommandLine.Option,picocli.CommandLine.Parameters,picocli.CommandLine.Mixin</nullaway.options>
      </properties>
      <build>
        <plugins>
          <plugin>
            <groupId>org.apache.maven.plugins</groupId>
            <artifactId>maven-compiler-plugin</artifactId>
            <configuration>
              <compilerArgs combine.children="append">
                <arg>-XDcompilePolicy=simple</arg>
                <arg>--should-stop=ifError=FLOW</arg>
                <arg>-XDaddTypeAnnotationsToSymbol=true</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.api=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.file=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.main=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.model=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.parser=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.processing=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.tree=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.util=ALL-UNNAMED</arg>
                <arg>-J--add-opens=jdk.compiler/com.sun.tools.javac.code=ALL-UNNAMED</arg>
                <arg>-J--add-opens=jdk.compiler/com.sun.tools.javac.comp=ALL-UNNAMED</arg>
              </compilerArgs>
              <annotationProcessorPaths>
                <path>
                  <groupId>com.google.errorprone</groupId>
                  <artifactId>error_prone_core</artifactId>
                  <version>${errorprone.version}</version>
                </path>
                <path>
                  <groupId>com.uber.nullaway</groupId>
                  <artifactId>nullaway</artifactId>
                  <version>${nullaway.version}</version>
                </path>
              </annotationProcessorPaths>
            </configuration>
            <executions>
              <execution>
                <id>default-compile</id>
                <configuration>
                  <compilerArgs combine.children="append">
                    <!-- NullAway checks the packages whose package-info.java has @NullMarked. -->
                    <arg>-Xplugin:ErrorProne ${nullaway.options} -Xep:NullAway:ERROR</arg>
                    <!-- These findings would make the Javadoc of a release fail. -->
                    <arg>-Xdoclint:all/protected,-missing</arg>
                  </compilerArgs>
                </configuration>
              </execution>
              <execution>
                <id>default-testCompile</id>
                <configuration>
                  <compilerArgs combine.children="append">
                    <!-- Tests share those packages, but they pass null on purpose. -->
                    <arg>-Xplugin:ErrorProne ${nullaway.options} -Xep:NullAway:OFF</arg>
                  </compilerArgs>
                </configuration>
              </execution>
            </executions>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>
</project>
