-- A small application, with the types that Prisma chooses. Its relations have no foreign keys.
CREATE TABLE `_prisma_migrations` (`id` VARCHAR(36) NOT NULL PRIMARY KEY, `checksum` VARCHAR(64) NOT NULL);
CREATE TABLE `User` (
  `id` VARCHAR(191) NOT NULL PRIMARY KEY,
  `name` VARCHAR(191) NULL,
  `passwordHash` VARCHAR(191) NULL
);
CREATE TABLE `Team` (`id` VARCHAR(191) NOT NULL PRIMARY KEY, `name` VARCHAR(191) NOT NULL);
CREATE TABLE `TeamMember` (
  `id` VARCHAR(191) NOT NULL PRIMARY KEY,
  `role` ENUM('owner', 'member') NOT NULL DEFAULT 'member',
  `userId` VARCHAR(191) NOT NULL,
  `teamId` VARCHAR(191) NOT NULL,
  UNIQUE INDEX `TeamMember_userId_teamId_key` (`userId`, `teamId`)
);
CREATE TABLE `Task` (
  `id` VARCHAR(191) NOT NULL PRIMARY KEY,
  `teamId` VARCHAR(191) NOT NULL,
  `title` VARCHAR(191) NOT NULL,
  `notes` LONGTEXT NULL,
  `state` ENUM('open', 'done') NOT NULL DEFAULT 'open',
  `pinned` BOOLEAN NOT NULL DEFAULT false,
  `settings` JSON NULL,
  `createdAt` DATETIME(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3),
  `updatedAt` DATETIME(3) NOT NULL,
  INDEX `Task_teamId_idx` (`teamId`),
  FULLTEXT INDEX `Task_title_idx` (`title`)
);

INSERT INTO `User` VALUES ('1', 'Ann', 'classified'), ('2', 'Bob', 'classified');
INSERT INTO `Team` VALUES ('cm1design', 'Design'), ('cm2sales', 'Sales');
INSERT INTO `TeamMember` VALUES ('cm3', 'owner', '1', 'cm1design'), ('cm4', 'owner', '2', 'cm2sales');
INSERT INTO `Task` (`id`, `teamId`, `title`, `settings`, `updatedAt`)
  VALUES ('cm5', 'cm1design', 'of Ann', '{"color": "red"}', now()), ('cm6', 'cm2sales', 'of Bob', NULL, now());
