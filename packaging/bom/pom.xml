<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <!-- This POM has no parent, so that projects that import it do not inherit all of the parent's dependency versions. -->
  <groupId>io.mirrorctl</groupId>
  <artifactId>mirrorctl-bom</artifactId>
  <version>0.6.0</version>
  <packaging>pom</packaging>
  <name>mirrorctl-bom</name>
  <description>The bill of materials, which lists compatible versions of mirrorctl's modules</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
      <url>https://www.apache.org/licenses/LICENSE-2.0.txt</url>
    </license>
  </licenses>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-core</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-dlm</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-volumes</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-protocols</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>io.mirrorctl</groupId>
        <artifactId>mirror-node</artifactId>
        <version>${project.version}</version>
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
        <artifactId>mirror-cli</artifactId>
        <version>${project.version}</version>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <build>
    <pluginManagement>
      <plugins>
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
        <!-- Spotless has nothing to check here, but must be declared so that it can be invoked for all modules. -->
        <plugin>
          <groupId>com.diffplug.spotless</groupId>
          <artifactId>spotless-maven-plugin</artifactId>
          <version>3.11.0</version>
        </plugin>
      </plugins>
    </pluginManagement>
  </build>
</project>
