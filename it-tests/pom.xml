<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.mirrorctl</groupId>
    <artifactId>mirrorctl-parent</artifactId>
    <version>0.1.0-SNAPSHOT</version>
  </parent>
  <artifactId>it-tests</artifactId>
  <name>it-tests</name>
  <description>Tests that need real processes, real clients and real peers</description>

  <properties>
    <maven.deploy.skip>true</maven.deploy.skip>
    <!-- after the other modules are jars, from which the processes run -->
    <test.phase>integration-test</test.phase>
    <!-- each starts processes of its own -->
    <test.forks>5</test.forks>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-core</artifactId>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-dlm</artifactId>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-node</artifactId>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-cli</artifactId>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-core</artifactId>
      <type>test-jar</type>
      <scope>test</scope>
    </dependency>
    <!-- what the command needs besides -->
    <dependency>
      <groupId>info.picocli</groupId>
      <artifactId>picocli</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>tools.jackson.dataformat</groupId>
      <artifactId>jackson-dataformat-yaml</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-dlm</artifactId>
      <type>test-jar</type>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-protocols</artifactId>
      <type>test-jar</type>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-node</artifactId>
      <type>test-jar</type>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.tukaani</groupId>
      <artifactId>xz</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.testcontainers</groupId>
      <artifactId>testcontainers</artifactId>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-compiler-plugin</artifactId>
        <configuration>
          <compilerArgs combine.children="append">
            <!-- this module has tests only, so its directory of classes does not exist -->
            <arg>-Xlint:-path</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-surefire-plugin</artifactId>
        <executions>
          <execution>
            <id>default-test</id>
            <configuration>
              <includes>
                <include>**/*IT.java</include>
              </includes>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
