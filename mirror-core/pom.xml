<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.mirrorctl</groupId>
    <artifactId>mirrorctl-parent</artifactId>
    <version>0.7.0</version>
  </parent>
  <artifactId>mirror-core</artifactId>
  <name>mirror-core</name>
  <description>The mirror engine: on-disk format, member I/O, write-intent bitmap, array, resync</description>

  <properties>
    <module.name>io.mirrorctl.core</module.name>
    <!-- These tests are CPU-bound, whereas those of other modules wait for sessions, leases and processes. -->
    <test.slowForks>4</test.slowForks>
  </properties>

  <dependencies>
    <dependency>
      <groupId>com.google.guava</groupId>
      <artifactId>guava</artifactId>
    </dependency>
    <dependency>
      <groupId>com.tngtech.archunit</groupId>
      <artifactId>archunit-junit5</artifactId>
    </dependency>
    <dependency>
      <groupId>tools.jackson.core</groupId>
      <artifactId>jackson-databind</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.tukaani</groupId>
      <artifactId>xz</artifactId>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-compiler-plugin</artifactId>
        <executions>
          <execution>
            <id>default-testCompile</id>
            <configuration>
              <!-- mirror-simulation/pom.xml explains why this is not a dependency. -->
              <compileSourceRoots>
                <compileSourceRoot>${project.basedir}/src/test/java</compileSourceRoot>
                <compileSourceRoot>${project.basedir}/../mirror-simulation/src/main/java</compileSourceRoot>
              </compileSourceRoots>
              <testExcludes>
                <testExclude>io/mirrorctl/dlm/**</testExclude>
                <testExclude>io/mirrorctl/cluster/**</testExclude>
              </testExcludes>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-jar-plugin</artifactId>
        <executions>
          <execution>
            <goals>
              <goal>test-jar</goal>
            </goals>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
